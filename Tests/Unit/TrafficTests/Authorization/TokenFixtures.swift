import HTTPCodec
import Primitives
import SnapshotModel
import Testing

@testable import JOSE
@testable import Traffic

/// Tokens of this test's own issuer, and what becomes of requests with them.
enum Token {
  static let now: UInt64 = 1_800_000_000
  private static let secret = bytes("a secret of thirty-two bytes here")
  static let keySet = #"{"keys": [{"kty": "oct", "k": "\#(Base64.encode(secret, .url))"}]}"#

  /// - Parameter claims: members of the payload; it ends in an hour unless they say otherwise.
  static func text(_ claims: String, signedBy key: [UInt8] = secret, isPadded: Bool = false) -> String {
    func encoded(_ part: [UInt8]) -> String {
      let text: String = Base64.encode(part, .url)
      return isPadded ? text + String(repeating: "=", count: -text.utf8.count & 3) : text
    }
    let payload = claims.contains(#""exp""#) ? "{\(claims)}" : #"{\#(claims), "exp": \#(now + 3600)}"#
    let signed = [#"{"alg":"HS256"}"#, payload].map { encoded(bytes($0)) }.joined(separator: ".")
    let code = MessageCode.hmac(bytes(signed)[...], key: key, digest: "SHA256") ?? []
    return "\(signed).\(encoded(code))"
  }

  /// Lines without the empty one at the end.
  static func request(_ text: String) throws -> RequestHead {
    var parser = RequestParser()
    var head = RequestHead()
    let whole = bytes(text + "\r\n")
    let length = try parser.parse(whole.span, from: 0, into: &head)
    #expect(length == whole.count)
    return head
  }

  struct Answer {
    var refusal: LocalReply?
    /// Of the answer.
    var fields: [String] = []
    /// The request as it goes on.
    var head: String = ""
    var claims: VerifiedClaims?
  }

  static func answer(
    _ workload: LocalWorkload, _ request: RequestHead, alsoAuthorizes: Bool = false,
    fetched: [TokenRule.KeySource: JSONWebKeySet] = [:]
  ) throws -> Answer {
    let keys = TokenKeys(for: workload.access.tokens, fetched: fetched)
    guard let policies = InboundPolicies(workload, keys) else { return Answer() }
    var head = request
    var verified = VerifiedTokens()
    var answer = Answer()
    do throws(Admission.Refusal) { answer.claims = try policies.authenticate(&head, at: now, &verified) } catch {
      answer.refusal = error.answer
      answer.fields = error.fields.map { "\(TrafficTests.text($0.name) ?? ""): \(TrafficTests.text($0.value) ?? "")" }
    }
    if alsoAuthorizes, answer.refusal == nil {
      let facts = PolicyAttributes(
        peer: nil, sourceAddress: [], remoteAddress: [], destinationAddress: [], destinationPort: 80, claims: answer.claims)
      answer.refusal = policies.refusal(of: InboundCall(head, facts))?.answer
    }
    var written: [UInt8] = []
    head.write(into: &written, chunked: false)
    answer.head = String(decoding: written, as: UTF8.self)
    return answer
  }

  static func answer(_ rules: [TokenRule], _ request: String) throws -> Answer {
    let identity = try SPIFFEID.workload(trustDomain: "cluster.local", namespace: "default", serviceAccount: "web")
    var workload = LocalWorkload(
      workload: 0, identity: identity, address: "127.0.0.1", ports: [], outbound: 0, outboundPort: nil, isGateway: false,
      health: .healthy)
    workload.access.tokens = rules
    return try answer(workload, Token.request(request))
  }
}
