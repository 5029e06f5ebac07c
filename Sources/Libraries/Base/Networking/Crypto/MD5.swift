import COpenSSL

/// Not for security any more: only for the password hashes that `htpasswd` writes by default.
public enum MD5 {
  /// Empty where OpenSSL is restricted to FIPS.
  public static func hash(_ bytes: [UInt8]) -> [UInt8] {
    var digest = [UInt8](repeating: 0, count: 16)
    var length: UInt32 = 0
    return EVP_Digest(bytes, bytes.count, &digest, &length, EVP_md5(), nil) == 1 ? digest : []
  }
}
