import Primitives

/// Timeouts and limits for managing gateway VIPs.
enum AddressLimits {
  /// The interval between checks of the host's interfaces, the proxy threads and the node's readiness.
  static let surveyInterval: Duration = .milliseconds(500)
  /// Proxy threads that have not responded for this long count as not serving.
  static let workerSilence: Duration = .seconds(2)
  /// After the kernel has refused an address or a packet, other candidates have this long to take the address.
  static let pauseAfterFailure: Duration = .seconds(5)
  /// A node that reaches no peer within this time of starting assumes that it is alone.
  static let informationWait: Duration = .seconds(3)
  /// Packets read at a time: a storm on the link must not hold up gossip.
  static let packetsPerTurn: Int = 256
  /// The timeout of one hook call. Cloud providers take seconds to move an address.
  static let hookTime: Duration = .seconds(60)
  static let hookBackoff = Backoff(from: .seconds(1), upTo: .seconds(30))
  /// The most attempts to release a VIP. The next holder's `acquire` takes the address anyway.
  static let releaseAttempts: Int = 3
  /// How long a stopping node waits for its final hook calls.
  static let hookWaitAtStop: Duration = .seconds(10)
}
