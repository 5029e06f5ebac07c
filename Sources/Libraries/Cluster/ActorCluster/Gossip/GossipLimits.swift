/// Bounds of the SWIM driver.
enum GossipLimits {
  /// The size limit of an encrypted gossip datagram. SWIM's 1,200 bytes plus encryption overhead fit every common MTU.
  static let datagramBytesMax = 1_500
  /// Datagrams read before the control loop serves links and timers again.
  static let datagramsPerTurn = 64
  /// A worker node may send 1 kB of gossip and registry entries per interval: 2,500 entries a second, or 50 times peak gossip.
  static let workerKilobyteGap: Duration = .milliseconds(1)
  /// The burst allowance above `workerKilobyteGap`, enough for a node to send all its registry entries at once.
  static let workerBurst: Duration = .seconds(3)
  /// The consecutive pings that a live member may miss before UDP is reported as blocked. This is more than fit into the longest
  /// stall that SWIM tolerates.
  static let unansweredPingsMax = 12
  /// The wait before reporting UDP as blocked. By then a new node has the gossip key, and a broken TCP link has closed.
  static let unansweredPingsTime: Duration = .seconds(8)
  /// How long a new gossip key is known before it is used for sending: many times what the log takes to reach everybody.
  static let keySpread: Duration = .seconds(5)
}
