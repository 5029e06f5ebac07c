import COpenSSL

/// Encodes a P-256 `SubjectPublicKeyInfo` (RFC 5480) directly, as OpenSSL 3.0 searches all its encoders for each key.
enum P256Encoding {
  private static let head: [UInt8] = [
    0x30, 0x59, 0x30, 0x13, 0x06, 0x07, 0x2A, 0x86, 0x48, 0xCE, 0x3D, 0x02, 0x01, 0x06, 0x08, 0x2A, 0x86, 0x48, 0xCE, 0x3D,
    0x03,
    0x01, 0x07, 0x03, 0x42, 0x00,
  ]
  private static let pointBytes: Int = 65

  /// Nil for a key of another kind or form.
  static func der(of key: KeyHandle) -> [UInt8]? {
    defer { ERR_clear_error() }
    guard has(key, "group", "prime256v1"), has(key, "encoding", "named_curve"), has(key, "point-format", "uncompressed") else {
      return nil
    }
    var point: [UInt8] = Array(repeating: 0, count: pointBytes)
    var count: Int = 0
    guard EVP_PKEY_get_octet_string_param(key.pointer, "encoded-pub-key", &point, pointBytes, &count) == 1, count == pointBytes
    else { return nil }
    return head + point
  }

  private static func has(_ key: KeyHandle, _ parameter: String, _ expected: String) -> Bool {
    var text: [UInt8] = Array(repeating: 0, count: 32)
    var count: Int = 0
    return EVP_PKEY_get_utf8_string_param(key.pointer, parameter, &text, 32, &count) == 1
      && text.prefix(count).elementsEqual(expected.utf8)
  }
}
