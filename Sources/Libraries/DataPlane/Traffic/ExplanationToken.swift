import HTTPCodec
import JOSE
import Primitives
import SnapshotModel

extension Explanation {
  /// The result of checking the request's JWT against the RequestAuthentications of a workload or gateway.
  public struct Token: Hashable, Sendable, Codable {
    public var isAccepted: Bool
    /// A sentence for each rule that found a token or, if none did, the locations that they search.
    public var reasons: [String]
    /// The claims of an accepted token that policies and routes can match, under the names that they use.
    public var claims: [String: String]
    /// The HTTP status returned if the token is rejected.
    public var status: UInt16?
  }
}

/// Verifies a request's token as a workload or gateway does, and says why.
public struct TokenReport {
  /// Nil where there are no rules.
  public let token: Explanation.Token?
  public let claims: VerifiedClaims?
  let refusal: LocalReply?

  /// - Parameters:
  ///   - head: is edited as the verification edits it, for example by removing the token.
  ///   - now: in seconds since 1970.
  public init(_ head: inout RequestHead, by rules: [TokenRule], _ keys: TokenKeys, at now: UInt64) {
    let before = head
    var verified = VerifiedTokens()
    var result: Result<VerifiedClaims?, TokenError> = .success(nil)
    if let all = TokenAuthentication(rules, keys) {
      do throws(TokenError) { result = .success(try all.authenticate(&head, at: now, &verified)) } catch {
        result = .failure(error)
      }
    }
    switch result {
    case .success(let claims):
      self.claims = claims
      refusal = nil
    case .failure(let error):
      claims = nil
      refusal = LocalReply(.tokenRefused(error))
    }
    let reasons = rules.compactMap { Self.reason($0, before, keys, at: now) }
    let places = Set(rules.flatMap(\.locations).map { "\($0)" }).sorted()
    if rules.isEmpty {
      token = nil
    } else {
      token = Explanation.Token(
        isAccepted: claims != nil,
        reasons: reasons.isEmpty ? ["the request has none: it is looked for in \(places.joined(separator: ", "))"] : reasons,
        claims: claims?.words ?? [:], status: refusal?.status)
    }
  }

  /// Describes the result of one JWT rule; nil if the rule finds no token.
  private static func reason(_ rule: TokenRule, _ head: RequestHead, _ keys: TokenKeys, at now: UInt64) -> String? {
    guard let text = rule.locations.lazy.flatMap({ $0.tokens(in: head) }).first else { return nil }
    let name = rule.origin.map { "RequestAuthentication \($0.namespace)/\($0.policy) jwtRules[\($0.rule)]" } ?? "a rule"
    var head = head
    var verified = VerifiedTokens()
    do throws(TokenError) {
      let claims = try TokenAuthentication([rule], keys)?.authenticate(&head, at: now, &verified)
      return claims == nil ? nil : "\(name) accepts it"
    } catch {
      return "\(name) refuses it: \(words(error, try? JSONWebToken(parsing: text), rule, at: now))"
    }
  }

  private static func words(_ error: TokenError, _ token: JSONWebToken?, _ rule: TokenRule, at now: UInt64) -> String {
    switch error {
    case .expired: return "it has expired \(now - min(now, token?.end ?? now)) s ago"
    case .notYetValid: return "it is valid in \(max(now, token?.start ?? now) - now) s"
    case .issuer: return "its issuer is '\(token?.issuer ?? "")', not '\(rule.issuer ?? "")'"
    case .audience:
      return
        "its audience is '\(token?.audiences.joined(separator: ", ") ?? "")', not '\(rule.audiences.joined(separator: "' or '"))'"
    case .noKeySet: return "there has been no key set yet\(rule.keys.place)"
    case .noKey: return "no key of the set\(rule.keys.place) fits its 'kid' and 'alg'"
    case .signature: return "its signature is not by a key of the set\(rule.keys.place)"
    default: return error.description
    }
  }
}

extension TokenRule.KeySource {
  fileprivate var place: String {
    switch self {
    case .inline: ""
    case .url(let url, _): " from \(url)"
    case .discovery(let issuer, _): " \(issuer.hasPrefix("spiffe://") ? "of the trust domain" : "from the issuer") \(issuer)"
    }
  }
}

extension TokenRule.Location: CustomStringConvertible {
  public var description: String {
    switch self {
    case .header(let name, let prefix):
      let before = prefix.decoded
      return "the header \(name.decoded)" + (before.isEmpty ? "" : " after '\(before)'")
    case .query(let name): return "the query parameter \(name.decoded)"
    case .cookie(let name): return "the cookie \(name.decoded)"
    }
  }
}

extension VerifiedClaims {
  /// The claims, keyed by the names that policy conditions use.
  fileprivate var words: [String: String] {
    var found: [String: String] = [:]
    func add(_ value: JSONValue, _ name: String) {
      guard found.count < TrafficLimits.explainedClaimsMax else { return }
      switch value {
      case .string, .number, .bool:
        found[name] = value.scalarText.map { String($0.prefix(TrafficLimits.explainedClaimBytesMax)) }
      case .array(let items):
        let texts = items.compactMap(\.scalarText)
        if !texts.isEmpty { found[name] = String(texts.joined(separator: ", ").prefix(TrafficLimits.explainedClaimBytesMax)) }
      case .object(let members):
        for (member, value) in members.sorted(by: { $0.key < $1.key }) { add(value, "\(name)[\(member)]") }
      case .null: break
      }
    }
    if case .object(let members) = claims {
      for (member, value) in members.sorted(by: { $0.key < $1.key }) { add(value, "request.auth.claims[\(member)]") }
    }
    return found
  }
}
