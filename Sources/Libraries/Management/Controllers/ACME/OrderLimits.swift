import Primitives

/// Bounds of the node that orders certificates, each with its reason.
enum OrderLimits {
  /// Steps under way at once, besides those of teams: authorities limit requests per second, and making an RSA key takes a core.
  static let stepsMax: Int = 8
  /// Those of all teams, beyond the one step that each team may always have.
  static let teamStepsMax: Int = 4
  /// Keys that are made for teams at once. That step waits for no server, so its slots are soon free again.
  static let teamKeysMax: Int = 2
  /// Of one request; authorities validate and sign in the background.
  static let requestTime: Duration = .seconds(30)
  /// Fresh nonces for one request. An authority behind several servers refuses some (RFC 8555 6.5).
  static let noncesMax: Int = 20
  static let directoryLife: Duration = .seconds(3_600)
  /// Other chains that are looked at for `preferredChain`.
  static let chainsMax: Int = 4
  /// Of a chain that a gateway shows.
  static let chainCertificatesMax: Int = 8
  /// Between two looks at an order that has not moved.
  static let polling: Backoff = .init(from: .milliseconds(200), upTo: .seconds(10))
  /// For a write to the log, and for the gateways to serve it.
  static let clusterTime: Duration = .seconds(10)
  /// Seconds between two looks at what sends no news: a lease, gateways, an upgrade.
  static let recheck: Int64 = 1
  /// Seconds of the longest sleep: the wall clock may be set meanwhile.
  static let sleepMax: Int64 = 60
  /// Seconds for which the problems of one state of the log are kept.
  static let problemMemory: Int64 = 3
  /// Of one question to a name server or to a gateway.
  static let questionTime: Duration = .seconds(5)
  static let hookTime: Duration = .seconds(60)
  /// CNAMEs in a row, and servers of a zone that are asked.
  static let aliasesMax: Int = 8
  static let nameServersMax: Int = 8
  /// Of resolv.conf.
  static let resolverFileBytesMax: Int = 64 * 1024
}
