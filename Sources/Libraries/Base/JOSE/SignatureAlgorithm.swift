/// How a token is signed (RFC 7518 3, RFC 8037). `none` is not among them.
public enum SignatureAlgorithm: String, CaseIterable, Sendable {
  case rs256 = "RS256"
  case rs384 = "RS384"
  case rs512 = "RS512"
  case ps256 = "PS256"
  case ps384 = "PS384"
  case ps512 = "PS512"
  case es256 = "ES256"
  case es384 = "ES384"
  case es512 = "ES512"
  case edDSA = "EdDSA"
  case hs256 = "HS256"
  case hs384 = "HS384"
  case hs512 = "HS512"

  /// OpenSSL's name for the digest, or nil if the algorithm has a built-in one.
  var digest: String? {
    switch self {
    case .rs256, .ps256, .es256, .hs256: "SHA256"
    case .rs384, .ps384, .es384, .hs384: "SHA384"
    case .rs512, .ps512, .es512, .hs512: "SHA512"
    case .edDSA: nil
    }
  }
}
