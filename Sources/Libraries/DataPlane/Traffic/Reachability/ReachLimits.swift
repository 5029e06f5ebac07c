/// The times by which a node judges its peers and its connections to them.
public enum ReachLimits {
  /// How long a connection waits in silence before it sends a PING. The time grows with the age of the latest call.
  public static let pingInterval: ClosedRange<Duration> = .milliseconds(100)...(.seconds(2))
  /// An answer is late after this time and a round trip. It is also the pause between the probes of a doubt.
  static let probeInterval: Duration = .milliseconds(50)
  /// With 10 % of loss in each direction, so many probes all fail in one doubt of 200.
  static let probes: Int = 5
  /// The pauses between later probes, while calls wait and while none does.
  static let awaitedProbeInterval: Duration = .milliseconds(200)
  static let silentProbeInterval: Duration = .seconds(1)
  /// Two round trips over any distance.
  public static let probeTimeout: Duration = .seconds(2)
  /// A shorter silence is not reported.
  public static let outageMin: Duration = .seconds(2)
  /// Longer than the failover of a switch or the migration of a virtual machine.
  static let lostAfter: Duration = .seconds(15)
  /// How long a connection has to prove that it works, although its peer is silent or lost.
  static let proofIfSilent: Duration = .milliseconds(200)
  static let proofIfLost: Duration = .seconds(1)
  /// After this time, a connection is silent although probes succeed, as when a firewall has forgotten it.
  static let stalledAfter: Duration = .seconds(3)
}
