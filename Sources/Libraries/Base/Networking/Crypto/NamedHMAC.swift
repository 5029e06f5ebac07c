import COpenSSL

/// HMAC with a digest that a protocol lets its users choose, such as TSIG.
///
/// - Parameter digest: OpenSSL's name. The result is empty where OpenSSL lacks it.
public func namedHMAC(_ digest: String, of message: [UInt8], key: [UInt8]) -> [UInt8] {
  defer { ERR_clear_error() }
  guard let algorithm = EVP_MD_fetch(nil, digest, nil) else { return [] }
  defer { EVP_MD_free(algorithm) }
  var code = [UInt8](repeating: 0, count: Int(EVP_MAX_MD_SIZE))
  var length: UInt32 = 0
  return HMAC(algorithm, key, Int32(key.count), message, message.count, &code, &length) == nil
    ? [] : Array(code[..<Int(length)])
}
