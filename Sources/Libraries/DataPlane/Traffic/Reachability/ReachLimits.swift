/// The timings by which a node detects unreachable peers and stalled connections.
public enum ReachLimits {
  /// How long a connection waits in silence before it sends a PING. The time grows with the age of the latest call.
  public static let pingInterval: ClosedRange<Duration> = .milliseconds(100)...(.seconds(2))
  /// A response is late after this time plus a round trip. It is also the interval between probes of a suspected peer.
  static let probeInterval: Duration = .milliseconds(50)
  /// With 10 % packet loss in each direction, this many probes all fail in one case out of 200.
  static let probes: Int = 5
  /// The probe intervals for an unresponsive peer, with and without waiting requests.
  static let awaitedProbeInterval: Duration = .milliseconds(200)
  static let silentProbeInterval: Duration = .seconds(1)
  /// The probe timeout, enough for two round trips over any distance.
  public static let probeTimeout: Duration = .seconds(2)
  /// A shorter silence is not reported.
  public static let outageMin: Duration = .seconds(2)
  /// How long a peer may be unresponsive before it counts as lost: longer than a switch failover or a VM migration.
  static let lostAfter: Duration = .seconds(15)
  /// How long a connection to an unresponsive or lost peer is given to show that it still works.
  static let proofIfSilent: Duration = .milliseconds(200)
  static let proofIfLost: Duration = .seconds(1)
  /// After this long without data, a connection is stalled even if probes succeed, as when a firewall drops its state.
  static let stalledAfter: Duration = .seconds(3)
}
