import Primitives

/// Limits on the node's requests to servers outside the mesh.
public enum FetchLimits {
  /// The most redirects of one fetch (SPIFFE Federation 5.2.1.4). A bundle behind a CDN needs one.
  static let bundleRedirectsMax = 3
  /// The size limit of a SPIFFE bundle. 128 RSA 4096 CAs with their public keys take about 500 KiB.
  static let bundleBytesMax = 1 << 20
  /// The most CAs in one bundle. A trust domain has one or two; a mesh whose nodes all sign has one per node.
  static let bundleAuthoritiesMax = 128
  /// The JSON depth and value limits of a bundle, which has three levels and about ten values per key.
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

  /// The bounds of the refresh interval, so that a refresh hint of a year cannot keep a removed CA trusted that long.
  static let intervals: ClosedRange<Duration> = .seconds(60) ... .seconds(3600)
  /// The delay before a failed fetch is repeated.
  static let backoff = Backoff(from: .seconds(1), upTo: .seconds(60))
  /// The minimum interval between forced refreshes of a document, since anybody can trigger one.
  static let forcedRefreshInterval: Duration = .seconds(60)
  /// The most concurrent fetches of one kind of document. Each namespace with sources of its own gets as many.
  static let attemptsMax = 8
  /// How long `apply --wait` waits for teams' new key sets. It is short, since they may stem from another's change.
  static let teamSettleTime: Duration = .seconds(2)
}
