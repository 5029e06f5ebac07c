import Cluster
import HTTPServer
import JOSE
import Networking
import Primitives
import Protobuf

/// Signs and verifies JWT-SVIDs, which identify workloads where certificates cannot be used.
///
/// A control node signs tokens with its CA key, for its own workloads and for the workloads of worker nodes. Verifiers need no
/// further key, because the mesh's trust bundle contains that CA. Removing the node from the cluster invalidates the tokens
/// that the node has signed.
struct TokenIssuer: Sendable {
  private let authority: NodeCA
  private let clock: WallClock

  init(_ authority: NodeCA, _ clock: WallClock) {
    self.authority = authority
    self.clock = clock
  }

  /// Answers a `JWTSVIDRequest`.
  func issue(for request: [UInt8], to caller: WorkloadAPI.Credentials) throws(WorkloadAPI.Refusal) -> [UInt8] {
    let identity = caller.identity.id
    guard let token = token(of: identity, for: try Self.audiences(in: request, of: identity)) else {
      throw WorkloadAPI.Refusal(.unavailable, "tokens cannot be signed with the key of this node's authority")
    }
    return Self.response(token, of: identity)
  }

  /// Reads the audiences (field 1) of a `JWTSVIDRequest`. If it names a SPIFFE id (field 2), that must be the caller's.
  static func audiences(in request: [UInt8], of identity: SPIFFEID) throws(WorkloadAPI.Refusal) -> [String] {
    var audiences: [String] = []
    for (number, text) in try texts(of: request) {
      if number == 1, !text.isEmpty { audiences.append(text) }
      if number == 2, !text.isEmpty, text != "\(identity)" {
        throw WorkloadAPI.Refusal(.permissionDenied, "the caller is \(identity), not \(text.prefix(SPIFFEID.bytesMax))")
      }
    }
    if audiences.isEmpty { throw WorkloadAPI.Refusal(.invalidArgument, "a token is for somebody: an audience is missing") }
    return audiences
  }

  func token(of identity: SPIFFEID, for audiences: [String]) -> [UInt8]? {
    let now = clock.seconds
    let claims: [String: JSONValue] = [
      "iss": .string(TrustedDomains.issuer(of: identity.trustDomain)), "sub": .string("\(identity)"),
      "aud": .array(audiences.map(JSONValue.string)), "iat": .number("\(now)"),
      "exp": .number("\(now + WorkloadLimits.tokenSeconds)"),
    ]
    return TokenSigner(pkcs8: authority.key.pkcs8)?.token(claims)
  }

  static func response(_ token: [UInt8], of identity: SPIFFEID) -> [UInt8] {
    var response = ProtobufWriter()
    response.write(1) { svid in
      svid.write(1, "\(identity)")
      svid.write(2, token)
    }
    return response.bytes
  }

  /// Answers a `ValidateJWTSVIDRequest`.
  func validate(_ request: [UInt8], by trusted: TrustedDomains) throws(WorkloadAPI.Refusal) -> [UInt8] {
    var audience = ""
    var text = ""
    for (number, value) in try Self.texts(of: request) {
      if number == 1 { audience = value }
      if number == 2 { text = value }
    }
    do throws(TokenError) {
      let token = try JSONWebToken(parsing: Array(text.utf8))
      guard let subject = token.subject, let identity = try? SPIFFEID(parsing: subject),
        let domain = trusted.domains[identity.trustDomain]
      else { throw .issuer }
      // Unlike other tokens, a JWT-SVID must have an expiry (JWT-SVID 3.3).
      guard token.end != nil else { throw .expired }
      try token.checkTimes(at: UInt64(clamping: clock.seconds))
      guard token.audiences.contains(audience) else { throw .audience }
      guard let keys = domain.tokenKeys else { throw .noKeySet }
      try token.checkSignature(by: keys)
      var response = ProtobufWriter()
      response.write(1, subject)
      response.write(2, ClaimsMessage.fields(of: token.claims))
      return response.bytes
    } catch { throw WorkloadAPI.Refusal(.invalidArgument, error.description) }
  }

  private static func texts(of message: [UInt8]) throws(WorkloadAPI.Refusal) -> [(number: Int, text: String)] {
    do throws(ProtobufError) {
      var reader = ProtobufReader(message[...])
      var texts: [(number: Int, text: String)] = []
      while let field = try reader.next() {
        if let bytes = field.bytes { texts.append((field.number, String(decoding: bytes, as: UTF8.self))) }
      }
      return texts
    } catch { throw WorkloadAPI.Refusal(.invalidArgument, "the request cannot be read") }
  }
}

/// Encodes JSON as a `google.protobuf.Struct`.
enum ClaimsMessage {
  static func fields(of object: JSONValue) -> [UInt8] {
    guard case .object(let members) = object else { return [] }
    var message = ProtobufWriter()
    for (name, value) in members.sorted(by: { $0.key < $1.key }) {
      message.write(1, key: Array(name.utf8), value: Self.value(value))
    }
    return message.bytes
  }

  /// Encodes a `Value`. Zero and empty values are written too, since only the tag tells their kind.
  /// A tag is `field << 3 | wireType`, and the fields are 1 null, 2 number, 3 string, 4 Boolean, 5 object and 6 list.
  private static func value(_ value: JSONValue) -> [UInt8] {
    var message = ProtobufWriter()
    switch value {
    case .null: return [1 << 3, 0]
    case .bool(let flag): return [4 << 3, flag ? 1 : 0]
    case .number(let written):
      let bits = (Double(written) ?? 0).bitPattern
      return [2 << 3 | 1] + (0..<8).map { UInt8(truncatingIfNeeded: bits >> ($0 * 8)) }
    case .string(let text):
      if text.isEmpty { return [3 << 3 | 2, 0] }
      message.write(3, text)
    case .object:
      let fields = fields(of: value)
      if fields.isEmpty { return [5 << 3 | 2, 0] }
      message.write(5, fields)
    case .array(let items): message.write(6) { list in for item in items { list.write(1, Self.value(item)) } }
    }
    return message.bytes
  }
}
