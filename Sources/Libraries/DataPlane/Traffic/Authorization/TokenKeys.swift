import HTTPCodec
import JOSE
import SnapshotModel

/// The key sets that tokens are verified with.
public struct TokenKeys: Sendable {
  private var sets: [TokenRule.KeySource: JSONWebKeySet] = [:]

  /// - Parameters:
  ///   - rules: the rules whose key sets are needed.
  ///   - fetched: the key sets fetched from providers. A remote source that is missing here has no keys.
  ///   - old: the keys of the previous state. Its inline key sets are reused rather than parsed again.
  public init(
    for rules: [TokenRule] = [], fetched: [TokenRule.KeySource: JSONWebKeySet] = [:], after old: TokenKeys? = nil
  ) {
    for source in rules.map(\.keys) where sets[source] == nil {
      if case .inline(let text) = source {
        sets[source] = old?[source] ?? (try? JSONWebKeySet(parsing: text, allowsSecrets: true))
      } else {
        sets[source] = fetched[source]
      }
    }
  }

  subscript(source: TokenRule.KeySource) -> JSONWebKeySet? { sets[source] }
}

/// A token with a valid signature, and the claims that policies and routes read.
final class VerifiedToken: Sendable {
  let token: JSONWebToken
  let claims: VerifiedClaims
  fileprivate let keys: JSONWebKeySet

  init(_ token: JSONWebToken, by keys: JSONWebKeySet, spaceDelimited: [String]) {
    self.token = token
    self.keys = keys
    claims = VerifiedClaims(token.claims, spaceDelimited: spaceDelimited)
  }
}

/// One worker's cache of verified tokens, so that a client's later requests need only a lookup.
public struct VerifiedTokens: Sendable {
  /// Wraps a token's bytes for fast hashing and comparison, which `Array` does element by element.
  private struct Text: Hashable {
    let bytes: [UInt8]
    static func == (a: Text, b: Text) -> Bool { Bytes.equal(a.bytes.span, b.bytes.span) }
    func hash(into hasher: inout Hasher) { unsafe bytes.withUnsafeBytes { unsafe hasher.combine(bytes: $0) } }
  }
  private var recent: [Text: VerifiedToken] = [:]
  /// The previous generation. Tokens that are not used again are evicted at the next rotation.
  private var older: [Text: VerifiedToken] = [:]
  /// The JWKS that lacked the latest token's signing key, and so may need refreshing.
  private var lacking: TokenRule.KeySource?

  public init() {}

  mutating func note(lackOfKeyIn source: TokenRule.KeySource) { lacking = source }
  /// Returns and clears `lacking`.
  public mutating func takeLacking() -> TokenRule.KeySource? { lacking.take() }

  mutating func token(_ bytes: [UInt8], verifiedBy keys: JSONWebKeySet) -> VerifiedToken? {
    let text = Text(bytes: bytes)
    if let known = recent[text] { return known.keys === keys ? known : nil }
    guard let known = older[text], known.keys === keys else { return nil }
    insert(known, bytes)
    return known
  }

  mutating func insert(_ token: VerifiedToken, _ text: [UInt8]) {
    if recent.count >= TrafficLimits.verifiedTokensMax / 2 {
      older = recent
      recent = [:]
    }
    recent[Text(bytes: text)] = token
  }
}
