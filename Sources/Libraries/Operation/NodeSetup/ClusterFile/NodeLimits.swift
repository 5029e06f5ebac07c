import MeshObjects

/// `limits` of the cluster file: the resources and timeouts of a node's proxy. An absent field keeps its default, which follows
/// the host where that makes sense.
public struct NodeLimits: Sendable, Hashable {
  /// Resident memory at which the node begins to turn clients away (default: the control group's limit, or the host's memory).
  public var memoryMegabytes: Int?
  /// Client connections (default: half of the open files that are left for clients).
  public var connections: Int?
  /// Client connections from one address that is not this host (default: half of all).
  public var connectionsPerSource: Int?
  /// The timeout for receiving a request's headers (default: 15).
  public var headerSeconds: Int?
  /// The timeout for a TLS handshake, or the first bytes of a connection (default: 10).
  public var handshakeSeconds: Int?
  /// The idle timeout between two requests of a client (default: 3600).
  public var idleSeconds: Int?
  /// The timeout for an in-flight request with no bytes in either direction (default: none, as in Istio's mesh).
  public var streamIdleSeconds: Int?
  /// How long a port that another program held must stay free before a listener takes it (default: 45).
  public var foreignPortSeconds: Int?

  public init() {}

  init(_ node: YAMLNode, path: String) throws(ClusterFileError) {
    var object = try ClusterFileObject(node, path: path, what: "limits")
    let seconds: ClosedRange<UInt64> = 1...86_400
    memoryMegabytes = try object.optionalNumber("memoryMegabytes", in: 32...16_777_216).map { Int($0) }
    connections = try object.optionalNumber("connections", in: 16...1_000_000).map { Int($0) }
    connectionsPerSource = try object.optionalNumber("connectionsPerSource", in: 1...1_000_000).map { Int($0) }
    headerSeconds = try object.optionalNumber("headerSeconds", in: seconds).map { Int($0) }
    handshakeSeconds = try object.optionalNumber("handshakeSeconds", in: seconds).map { Int($0) }
    idleSeconds = try object.optionalNumber("idleSeconds", in: seconds).map { Int($0) }
    streamIdleSeconds = try object.optionalNumber("streamIdleSeconds", in: seconds).map { Int($0) }
    foreignPortSeconds = try object.optionalNumber("foreignPortSeconds", in: 0...1_000_000_000).map { Int($0) }
    try object.finish()
    if let connections, let connectionsPerSource, connectionsPerSource > connections {
      throw object.problem(
        "connectionsPerSource", "must not be more than connections (\(connections)): one client could take them all")
    }
  }

  /// The default outlasts another server's restart or start at boot, yet lets a Gateway take over its port automatically.
  public var foreignPortWait: Duration { .seconds(foreignPortSeconds ?? 45) }
}
