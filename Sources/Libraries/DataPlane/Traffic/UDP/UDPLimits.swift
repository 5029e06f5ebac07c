/// Limits of UDP flows.
public enum UDPLimits {
  /// Flows of one node. Each may hold a socket, so they also get no more than a quarter of the descriptors.
  public static let flows = 16_384
  /// A silent flow ends after this, as in Envoy.
  public static let idle: Duration = .seconds(60)
  /// The idle timeout of a DNS flow, whose client has given up by then.
  public static let idleDNS: Duration = .seconds(5)
  /// The application's node waits this much longer than the gateway, so that the gateway ends a flow first.
  public static let idleMargin: Duration = .seconds(5)
  /// The most outstanding queries tracked for one DNS flow. A flow with more ends only when it is idle.
  public static let questions = 64
  /// A flow that takes no more datagrams still passes replies for so long.
  public static let linger: Duration = .seconds(2)
  /// How long a refusal is cached for a client, so that a flood costs one decision a second.
  public static let refusalKept: Duration = .seconds(1)
  /// The largest payload of UDP (RFC 9298, section 5).
  public static let payloadBytes = 65_527
  /// The bytes that one flow may queue while its stream is opening or full: two maximum-size datagrams.
  public static let waitingBytes = 128 << 10
  /// The bytes that all of a node's flows may queue together.
  public static let waitingBytesOfNode = 32 << 20
  /// The most datagrams read from one socket per event loop iteration.
  public static let datagramsPerTurn = 64
  /// Services that the metrics of one worker name. Further ones count as `other`.
  public static let countedServices = 256
}
