import Primitives

/// Bounds of the node that orders certificates, each with its reason.
enum OrderLimits {
  /// The limit on concurrent steps, excluding teams: CAs limit requests per second, and RSA key generation takes a core.
  static let stepsMax: Int = 8
  /// The limit on concurrent steps of all teams, beyond the one step that each team may always run.
  static let teamStepsMax: Int = 4
  /// The most keys generated for teams concurrently. This step waits for no server, so slots free up quickly.
  static let teamKeysMax: Int = 2
  /// The timeout of one request. CAs validate and sign in the background.
  static let requestTime: Duration = .seconds(30)
  /// The most fresh nonces tried for one request. A load-balanced CA rejects some (RFC 8555 6.5).
  static let noncesMax: Int = 20
  static let directoryLife: Duration = .seconds(3_600)
  /// The most alternate chains examined for `preferredChain`.
  static let chainsMax: Int = 4
  /// The maximum length of a certificate chain that a gateway presents.
  static let chainCertificatesMax: Int = 8
  /// The interval between polls of an order that has not progressed.
  static let polling = Backoff(from: .milliseconds(200), upTo: .seconds(10))
  /// The timeout for a Raft write, and for the gateways to serve it.
  static let clusterTime: Duration = .seconds(10)
  /// The polling interval, in seconds, for state without change notifications: a lease, gateways, an upgrade.
  static let recheck: Int64 = 1
  /// The longest sleep in seconds, limited because the wall clock may be changed meanwhile.
  static let sleepMax: Int64 = 60
  /// How many seconds the problems computed from one Raft state are cached.
  static let problemMemory: Int64 = 3
  /// The timeout of one query to a name server or a gateway.
  static let questionTime: Duration = .seconds(5)
  static let hookTime: Duration = .seconds(60)
  /// The limits on the length of a CNAME chain, and on the name servers queried per zone.
  static let aliasesMax: Int = 8
  static let nameServersMax: Int = 8
  /// The most bytes read from resolv.conf.
  static let resolverFileBytesMax: Int = 64 * 1024
}
