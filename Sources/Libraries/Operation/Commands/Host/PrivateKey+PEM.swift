import Networking
import Primitives

extension PrivateKey {
  /// PKCS #8, without a passphrase.
  var pemText: String {
    let digits = Base64.encode(pkcs8)
    let width = 64
    let lines = stride(from: 0, to: digits.count, by: width).map { digits.dropFirst($0).prefix(width) }
    return "-----BEGIN PRIVATE KEY-----\n\(lines.joined(separator: "\n"))\n-----END PRIVATE KEY-----\n"
  }
}
