import HTTPCodec
import JOSE
import Primitives
import SnapshotModel

/// Verifies the tokens of requests to one workload, or by one listener of a gateway (Istio, RequestAuthentication; Envoy, jwt_authn).
struct TokenAuthentication: Sendable {
  private let rules: [Rule]
  /// The headers that only the mesh itself may write.
  let ownNames: [[UInt8]]
  private let demandsTokens: Bool

  private struct Rule: Sendable {
    let terms: TokenRule
    /// The JWKS; nil until the first successful fetch.
    let keys: JSONWebKeySet?
    let payloadField: HeaderName?
    let claimFields: [(name: HeaderName, claim: [String])]

    var fields: [HeaderName] { [payloadField].compactMap { $0 } + claimFields.map { $0.name } }
  }

  /// nil without rules.
  init?(_ rules: [TokenRule], _ keys: TokenKeys) {
    if rules.isEmpty { return nil }
    self.rules = rules.map { rule in
      Rule(
        terms: rule, keys: keys[rule.keys], payloadField: rule.payloadField.flatMap { HeaderName(bytes: $0) },
        claimFields: rule.claimFields.compactMap { field in HeaderName(bytes: field.name).map { ($0, field.claim) } })
    }
    demandsTokens = rules.contains(where: \.isRequired)
    ownNames = self.rules.flatMap(\.fields).map(\.bytes)
  }

  /// Verifies a request's token and returns its claims; nil without a token. Edits the headers as the rules require.
  ///
  /// Where no rule requires a token, a request passes when all tokens that one rule finds are valid for it.
  ///
  /// - Parameter now: in seconds since 1970.
  func authenticate(
    _ head: inout RequestHead, at now: UInt64, _ verified: inout VerifiedTokens
  ) throws(TokenError) -> VerifiedClaims? {
    for name in ownNames { head.headers.removeSpellings(of: name) }
    if Self.isPreflight(head) { return nil }
    if demandsTokens { return try authenticateEach(&head, at: now, &verified) }
    var problem: TokenError?
    for rule in rules {
      do throws(TokenError) {
        guard let found = try Self.verifyTokens(in: head, by: rule, at: now, &verified) else { continue }
        Self.pass(found, by: rule, in: &head)
        return found.token.claims
      } catch {
        // Prefer the error from the rule that knows the issuer, as it is the most informative.
        if problem == nil || error != .issuer { problem = error }
      }
    }
    if let problem { throw problem }
    return nil
  }

  /// If any token is required, every rule must pass, though an optional one passes without a token from its issuer (Envoy,
  /// `requires_all`). Policies see the token of the first required rule.
  private func authenticateEach(
    _ head: inout RequestHead, at now: UInt64, _ verified: inout VerifiedTokens
  ) throws(TokenError) -> VerifiedClaims? {
    // Rules may share a token location, so each reads the original head, before any token is removed.
    let received = head
    var claims: VerifiedClaims?
    for rule in rules {
      let found: Found?
      do throws(TokenError) { found = try Self.verifyTokens(in: received, by: rule, at: now, &verified) } catch {
        if error == .issuer, !rule.terms.isRequired { continue }
        throw error
      }
      if let found { Self.pass(found, by: rule, in: &head) }
      guard rule.terms.isRequired else { continue }
      guard let found else { throw .missing }
      claims = claims ?? found.token.claims
    }
    return claims
  }

  /// The first token that a rule found, and the locations of all its tokens, which were all valid.
  private typealias Found = (token: VerifiedToken, places: [TokenRule.Location])

  private static func verifyTokens(
    in head: RequestHead, by rule: Rule, at now: UInt64, _ verified: inout VerifiedTokens
  ) throws(TokenError) -> Found? {
    var found: [[UInt8]] = []
    var places: [TokenRule.Location] = []
    for place in rule.terms.locations {
      let tokens = place.tokens(in: head)
      if tokens.isEmpty { continue }
      found += tokens
      places.append(place)
    }
    guard let first = found.first else { return nil }
    let token = try verify(first, by: rule, at: now, &verified)
    for other in found.dropFirst() { _ = try verify(other, by: rule, at: now, &verified) }
    return (token, places)
  }

  private static func pass(_ found: Found, by rule: Rule, in head: inout RequestHead) {
    if !rule.terms.forwardsToken { for place in found.places { place.remove(from: &head) } }
    tell(found.token.token.claims, encoded: Array(found.token.token.encodedPayload), by: rule, in: &head)
  }

  /// Copies the claims of a login into the headers that the rule for its issuer names, as if its ID token had been sent.
  func tell(ofLogin claims: JSONValue, in head: inout RequestHead) {
    let issuer = claims["iss"]?.string ?? ""
    for rule in rules where rule.terms.issuer.map({ OpenIDLogin.isSameIssuer($0, issuer) }) == true {
      for name in rule.fields { head.headers.remove(name) }
      Self.tell(claims, encoded: Array(Base64.encode(claims.text, .url).utf8), by: rule, in: &head)
    }
  }

  /// Whether some rule is for tokens of this issuer.
  func trusts(_ claims: VerifiedClaims) -> Bool {
    let issuer = claims.claims["iss"]?.string
    return rules.contains { $0.terms.issuer == nil || $0.terms.issuer == issuer }
  }

  /// Checks a token against a rule. A cached token skips parsing and the signature, but never the issuer, times and audience.
  private static func verify(
    _ text: [UInt8], by rule: Rule, at now: UInt64, _ verified: inout VerifiedTokens
  ) throws(TokenError) -> VerifiedToken {
    let cached = rule.keys.flatMap { verified.token(text, verifiedBy: $0) }
    let token = if let cached { cached.token } else { try JSONWebToken(parsing: text) }
    if let issuer = rule.terms.issuer, token.issuer != issuer { throw .issuer }
    try token.checkTimes(at: now)
    let audiences = rule.terms.audiences
    if !audiences.isEmpty, !token.audiences.contains(where: { claimed in audiences.contains { isSame($0, claimed) } }) {
      throw .audience
    }
    let spaceDelimited = rule.terms.spaceDelimitedClaims
    if let cached, cached.claims.isRead(withSpacesIn: spaceDelimited) { return cached }
    guard let keys = rule.keys else { throw .noKeySet }
    if cached == nil {
      do throws(TokenError) { try token.checkSignature(by: keys) } catch {
        if error == .noKey { verified.note(lackOfKeyIn: rule.terms.keys) }
        throw error
      }
    }
    let verifiedToken = VerifiedToken(token, by: keys, spaceDelimited: spaceDelimited)
    verified.insert(verifiedToken, text)
    return verifiedToken
  }

  /// Audiences are often URLs, whose scheme and last slash people write or leave out (Envoy, jwt_authn `audiences`).
  private static func isSame(_ a: String, _ b: String) -> Bool {
    func core(_ text: String) -> Substring {
      let rest =
        if text.hasPrefix("https://") {
          text.dropFirst(8)
        } else if text.hasPrefix("http://") {
          text.dropFirst(7)
        } else {
          text[...]
        }
      return rest.hasSuffix("/") ? rest.dropLast() : rest
    }
    return a == b || core(a) == core(b)
  }

  /// Copies the encoded payload and single claims into the headers that the rule names, up to a limit on their total size.
  private static func tell(_ claims: JSONValue, encoded: @autoclosure () -> [UInt8], by rule: Rule, in head: inout RequestHead)
  {
    if let name = rule.payloadField { head.headers.set(name, encoded()) }
    let end = head.headers.bytes.count + TrafficLimits.copiedHeaderBytesMax
    for (name, claim) in rule.claimFields where head.headers.bytes.count < end {
      if let text = claims.claim(at: claim[...])?.fieldValue, !text.isEmpty { head.headers.add(name, text) }
    }
  }

  /// Browsers send a CORS preflight without credentials (Fetch, CORS-preflight).
  private static func isPreflight(_ head: borrowing RequestHead) -> Bool {
    head.method == .options && head.headers.contains(.origin) && head.headers.contains(.accessControlRequestMethod)
  }
}

extension JSONValue {
  /// Looks up a claim. A dot either selects a nested claim or is part of a name such as `kubernetes.io`.
  ///
  /// - Parameter path: a claim's name, split at its dots.
  func claim(at path: ArraySlice<String>) -> JSONValue? {
    if path.isEmpty { return self }
    var name = ""
    for index in path.indices {
      name = index == path.startIndex ? path[index] : "\(name).\(path[index])"
      if let found = self[name]?.claim(at: path[(index + 1)...]) { return found }
    }
    return nil
  }

  /// Lists and objects become JSON in Base64 (Envoy, jwt_authn `claim_to_headers`).
  fileprivate var fieldValue: [UInt8]? {
    switch self {
    case .array, .object:
      let json = text
      return Base64.encode(json.span)
    default: return scalarText.map { Array($0.utf8) }
    }
  }
}
