import Primitives

/// Times and sizes of a node's work for moving addresses.
enum AddressLimits {
  /// Between two looks at the host's interfaces, the workers and the node's readiness.
  static let surveyInterval: Duration = .milliseconds(500)
  /// Workers that have not answered for so long serve nobody.
  static let workerSilence: Duration = .seconds(2)
  /// After the kernel has refused an address or a packet, other candidates have this long to take the address.
  static let pauseAfterFailure: Duration = .seconds(5)
  /// A node that reaches no peer after its start takes itself for alone.
  static let informationWait: Duration = .seconds(3)
  /// Packets read at a time: a storm on the link must not hold up gossip.
  static let packetsPerTurn: Int = 256
  /// For one call of the hook; clouds take seconds to move an address.
  static let hookTime: Duration = .seconds(60)
  static let hookBackoff: Backoff = .init(from: .seconds(1), upTo: .seconds(30))
  /// A release is given up after so many failures: the next holder's `acquire` takes the address anyway.
  static let releaseAttempts: Int = 3
  /// A node that stops waits so long for its last calls of the hook.
  static let hookWaitAtStop: Duration = .seconds(10)
}
