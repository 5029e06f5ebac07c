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
  /// The longest gap that no call may notice: a switch failover, or the migration of a VM.
  public static let gapMax: Duration = .seconds(10)
  /// How long a peer may be unresponsive before it counts as lost. TCP needs some seconds more than the gap to resume.
  public static let lostAfter: Duration = .seconds(15)
  /// The same for a tunnel that has nowhere else to go. It includes TCP's first retransmission after an outage of a minute.
  public static let lostWithoutOtherAfter: Duration = .seconds(150)
  /// The longest silence that an operator's keepalive settings can ask for, which the kernel's timers still hold.
  public static let patienceMax: Duration = .seconds(86_400)
  /// A connection without traffic gets a TCP keepalive after this time, which is also how late its silence may be noticed.
  public static let keepAliveIdle: Duration = .seconds(5)
  public static let keepAliveInterval: Duration = .seconds(1)
  /// How often the kernel is asked about a connection on which no call waits.
  public static let quietCheckInterval: Duration = .seconds(2)
  /// How long a connection to an unresponsive or lost peer is given to show that it still works.
  static let proofIfSilent: Duration = .milliseconds(200)
  static let proofIfLost: Duration = .seconds(1)
  /// The same after a restart of the peer, whose old process may live on after a reload. Linux 6.15 retransmits within 3 s.
  static let proofIfRestarted: Duration = .seconds(4)
  /// A member whose incarnation rises by more than this at once is a new process. No gap brings as many refutations.
  public static let refutationsMax: UInt64 = 1000
  /// After this long without data, a connection is stalled even if probes succeed, as when a firewall drops its state.
  static let stalledAfter: Duration = .seconds(3)
}
