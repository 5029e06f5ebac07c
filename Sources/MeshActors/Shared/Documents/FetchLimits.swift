import Primitives

/// Bounds of what a node asks of servers outside the mesh, each with its unit and reason.
public enum FetchLimits {
  /// The most redirects of one fetch (SPIFFE Federation 5.2.1.4). A bundle behind a content network takes one.
  static let bundleRedirectsMax = 3
  /// Bytes of one SPIFFE bundle: 128 authorities of RSA 4096 with their keys have about 500 KiB.
  static let bundleBytesMax = 1 << 20
  /// Authorities of one bundle: a trust domain has one or two, a mesh whose nodes all sign has one for each.
  static let bundleAuthoritiesMax = 128
  /// Nesting and values of the document; it has three levels, and some ten values a key.
  static let bundleDepthMax = 16
  static let bundleValuesMax = 32_768

  /// The time between two fetches of a bundle without a refresh hint (SPIFFE Federation 4.1).
  static let bundleInterval: Duration = .seconds(300)

  /// Limits of a provider's discovery document: these have 2 to 10 KiB, in two levels.
  static let discovery = JSONValue.Limits(bytes: 128 * 1024, depth: 16, values: 8_192)
  /// The time between two fetches of a key set (Istio, `PILOT_JWT_PUB_KEY_REFRESH_INTERVAL`), and the time for one attempt if
  /// the rule sets no `timeout`.
  static let keySetInterval: Duration = .seconds(1_200)
  static let keySetTime: Duration = .seconds(5)
  /// The seconds for which a key set stays trusted after its provider's last answer.
  static let keySetSecondsMax: Int64 = 7 * 86_400

  /// The bounds of the time between two fetches. A hint of a year must not keep a withdrawn authority trusted for so long.
  static let intervals: ClosedRange<Duration> = .seconds(60) ... .seconds(3600)
  /// The delay before a failed fetch is repeated.
  static let backoff = Backoff(from: .seconds(1), upTo: .seconds(60))
  /// The least time between two fetches of a document that seems outdated, since anybody can make it seem so.
  static let forcedRefreshInterval: Duration = .seconds(60)
  /// The most concurrent fetches of one kind of document. Each namespace with sources of its own gets as many.
  static let attemptsMax = 8
  /// How long `apply --wait` waits for the new key sets of teams: it cannot tell whose change has brought them.
  static let teamSettleTime: Duration = .seconds(2)
}
