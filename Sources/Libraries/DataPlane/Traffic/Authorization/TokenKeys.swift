import HTTPCodec
import JOSE
import SnapshotModel

/// The key sets that tokens are verified with.
public struct TokenKeys: Sendable {
  private var sets: [TokenRule.KeySource: JSONWebKeySet] = [:]

  /// - Parameters:
  ///   - rules: that need them.
  ///   - fetched: from providers. One that is not here was never to be had, and nothing takes its place.
  ///   - old: of the state before; what stays is not read again.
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

/// A token whose signature was right, with what policies and routes ask of it.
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

/// Tokens whose signatures one worker has checked lately, so that a client's next requests cost no more than a look.
public struct VerifiedTokens: Sendable {
  /// Arrays hash and compare their elements one by one.
  private struct Text: Hashable {
    let bytes: [UInt8]
    static func == (a: Text, b: Text) -> Bool { Bytes.equal(a.bytes.span, b.bytes.span) }
    func hash(into hasher: inout Hasher) { unsafe bytes.withUnsafeBytes { unsafe hasher.combine(bytes: $0) } }
  }
  private var recent: [Text: VerifiedToken] = [:]
  /// Those before; what is not asked for again goes with the next change of generations.
  private var older: [Text: VerifiedToken] = [:]
  /// The key set that did not have the key of the latest token; there may be a newer one.
  private var lacking: TokenRule.KeySource?

  public init() {}

  mutating func note(lackOfKeyIn source: TokenRule.KeySource) { lacking = source }
  /// Says it once.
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
