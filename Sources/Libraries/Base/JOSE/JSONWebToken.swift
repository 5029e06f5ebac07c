import Primitives

/// A signed token in its compact form (RFC 7519, RFC 7515 3.1), not verified yet.
public struct JSONWebToken: Sendable {
  public let algorithm: SignatureAlgorithm
  public let keyID: String?
  public let claims: JSONValue
  public let issuer: String?
  public let subject: String?
  public let audiences: [String]
  /// `nbf` and `exp`, in whole seconds since 1970. Both are optional (RFC 7519 4.1.4, 4.1.5).
  public let start: UInt64?
  public let end: UInt64?
  /// The claims in Base64, as they were signed.
  public let encodedPayload: ArraySlice<UInt8>
  /// Header and payload with the dot between them.
  private let signed: ArraySlice<UInt8>
  private let signature: [UInt8]

  /// Parsing limits for a token. The byte limit is the maximum size of the HTTP header that carries it.
  static let limits = JSONValue.Limits(bytes: 1 << 16, depth: 16, values: 4_096)

  public init(parsing text: [UInt8]) throws(TokenError) {
    let parts = text.split(separator: ASCII.dot, omittingEmptySubsequences: false)
    guard parts.count == 3, !parts.contains(where: \.isEmpty) else { throw .form }
    guard let headerText = Self.decoded(parts[0]) else { throw .headerForm }
    // Reject tokens with unsupported critical (`crit`) header parameters (RFC 7515 4.1.11).
    guard let header = try? JSONValue(parsing: headerText, limits: Self.limits), case .object = header, header["crit"] == nil
    else { throw .header }
    guard let name = header["alg"]?.string else { throw .noAlgorithm }
    guard let algorithm = SignatureAlgorithm(rawValue: name) else { throw .algorithm }
    guard let payload = Self.decoded(parts[1]) else { throw .payloadForm }
    guard let claims = try? JSONValue(parsing: payload, limits: Self.limits), case .object = claims else { throw .payload }
    start = try Self.time("nbf", in: claims)
    end = try Self.time("exp", in: claims)
    guard let signature = Self.decoded(parts[2]) else { throw .signatureForm }
    self.algorithm = algorithm
    keyID = header["kid"]?.string.flatMap { $0.isEmpty ? nil : $0 }
    self.claims = claims
    issuer = claims["iss"]?.string
    subject = claims["sub"]?.string
    audiences = claims["aud"]?.string.map { [$0] } ?? claims["aud"]?.array?.compactMap(\.string) ?? []
    encodedPayload = parts[1]
    signed = text[..<parts[1].endIndex]
    self.signature = signature
  }

  /// RFC 7515 2 forbids padding, but AWS's load balancers send it, and Envoy accepts it.
  private static func decoded(_ part: ArraySlice<UInt8>) -> [UInt8]? {
    var digits = part
    if part.count % 4 == 0 { for _ in 0..<2 where digits.last == ASCII.equals { digits.removeLast() } }
    return Base64.decode(digits.span, .url)
  }

  /// A NumericDate, which may have a fraction or an exponent (RFC 7519 2).
  private static func time(_ name: String, in claims: JSONValue) throws(TokenError) -> UInt64? {
    guard let value = claims[name] else { return nil }
    if let whole = value.unsigned { return whole }
    guard case .number(let text) = value else { throw .timeForm(claim: name) }
    guard let number = Double(text), let whole = UInt64(exactly: number.rounded(.down)) else { throw .timeRange(claim: name) }
    return whole
  }

  /// The tolerated clock skew, in seconds.
  static let clockSkew: UInt64 = 60

  /// Throws if the token is expired or not yet valid at `now`, which is in seconds since 1970.
  public func checkTimes(at now: UInt64) throws(TokenError) {
    if let start, start > now + Self.clockSkew { throw .notYetValid }
    if let end, end <= now, now - end >= Self.clockSkew { throw .expired }
  }

  /// Anyone can send a token that names no key, and each key that is tried costs up to a millisecond.
  private static let keysTriedMax: Int = 32

  public func checkSignature(by set: JSONWebKeySet) throws(TokenError) {
    let candidates = set.keys.filter { key in
      key.canVerify(algorithm) && (keyID == nil || key.id == nil || key.id == keyID)
    }
    guard !candidates.isEmpty else { throw .noKey }
    let tried = candidates.prefix(Self.keysTriedMax)
    guard tried.contains(where: { $0.verify(signature, of: signed, algorithm) }) else { throw .signature }
  }
}

/// Why a token or a key set is not accepted. Texts for clients are Envoy's.
public enum TokenError: Error, Hashable, Sendable, CustomStringConvertible {
  case missing
  case form, headerForm, header, noAlgorithm, algorithm, payloadForm, payload, signatureForm
  case timeForm(claim: String)
  case timeRange(claim: String)
  case expired, notYetValid, issuer, audience, noKey, signature
  /// There has been no key set yet.
  case noKeySet
  case keySet(String)

  public var description: String {
    switch self {
    case .missing: "Jwt is missing"
    case .form: "Jwt is not in the form of Header.Payload.Signature with two dots and 3 sections"
    case .header: "Jwt header is an invalid JSON"
    case .headerForm: "Jwt header is an invalid Base64url encoded"
    case .noAlgorithm: "Jwt header [alg] field is required and must be a string"
    case .payloadForm: "Jwt payload is an invalid Base64url encoded"
    case .timeForm(let claim): "Jwt payload [\(claim)] field is not an integer"
    case .timeRange(let claim): "Jwt payload [\(claim)] field is not a positive 64 bit integer"
    case .payload: "Jwt payload is an invalid JSON"
    case .signatureForm: "Jwt signature is an invalid Base64url encoded"
    case .algorithm: "Jwt header [alg] is not supported"
    case .expired: "Jwt is expired"
    case .notYetValid: "Jwt not yet valid"
    case .issuer: "Jwt issuer is not configured"
    case .audience: "Audiences in Jwt are not allowed"
    case .noKey: "Jwks doesn't have key to match kid or alg from Jwt"
    case .signature: "Jwt verification fails"
    case .noKeySet: "Jwks remote fetch is failed"
    case .keySet(let reason): "not a JSON Web Key Set: \(reason)"
    }
  }
}
