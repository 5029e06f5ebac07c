/// Limits of UDP flows.
public enum UDPLimits {
  /// Flows of one node. Each may hold a socket, so they also get no more than a quarter of the descriptors.
  public static let flows = 16_384
  /// A silent flow ends after this, as in Envoy.
  public static let idle: Duration = .seconds(60)
  /// The same for DNS, whose clients have given up by then.
  public static let idleDNS: Duration = .seconds(5)
  /// The node of the application waits so much longer than the gateway, which so ends a flow first.
  public static let idleMargin: Duration = .seconds(5)
  /// Open questions of one DNS flow that are told apart. A flow with more ends only when it is idle.
  public static let questions = 64
  /// A flow that takes no more datagrams still passes replies for so long.
  public static let linger: Duration = .seconds(2)
  /// A refused client is not judged again for so long, so that a flood costs one decision a second.
  public static let refusalKept: Duration = .seconds(1)
  /// The largest payload of UDP (RFC 9298, section 5).
  public static let payloadBytes = 65_527
  /// Datagrams that wait in one flow, for its stream or for room in it: two of the largest.
  public static let waitingBytes = 128 << 10
  /// The same in all flows of a node.
  public static let waitingBytesOfNode = 32 << 20
  /// Datagrams that one socket is read for before others get their turn.
  public static let datagramsPerTurn = 64
  /// Services that the metrics of one worker name. Further ones count as `other`.
  public static let countedServices = 256
}
