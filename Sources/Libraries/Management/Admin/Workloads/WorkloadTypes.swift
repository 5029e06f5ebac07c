/// One service of `mesh-node services`.
public struct ServiceInfo: Codable, Sendable, Hashable {
  public var name: String
  public var namespace: String
  public var host: String
  public var ports: [String]
  public var address: String?
  public var endpoints: [EndpointInfo]
}

public struct EndpointInfo: Codable, Sendable, Hashable {
  public var workload: String
  public var version: String
  public var node: String
  public var address: String
  public var health: String
  public var locality: String
}

/// One row of `mesh-node workloads`.
public struct WorkloadInfo: Codable, Sendable, Hashable {
  public var name: String
  public var namespace: String
  public var node: String
  /// nil without a port.
  public var service: String?
  public var serviceAccount: String
  public var ports: [UInt16]
  public var health: String
  /// Why its health check fails, where the query asks for reasons.
  public var reason: String?
}

/// The registration that `mesh-node run` sends to its node.
public struct WorkloadRequest: Codable, Sendable, Hashable {
  public var service: String
  public var version: String
  /// 0 for a workload that only makes calls.
  public var port: UInt16
  public var servicePort: UInt16?
  public var portName: String?
  public var namespace: String
  public var serviceAccount: String?
  /// http, http2, grpc, tcp, or auto: whatever the first bytes say.
  public var `protocol`: String
  /// Where the application listens; the node's address when nil.
  public var address: String?
  /// Name of the workload; `<service>-<version>` when nil.
  public var name: String?
  public var labels: [String: String]
  public var weight: UInt32
  /// HTTP path of the health check, the service to ask for by gRPC (empty: the server as a whole), or a command with its
  /// arguments. When all are nil, the node looks for a captured workload's listening socket, and connects to any other.
  public var healthPath: String?
  public var healthGRPC: String?
  public var healthCommand: [String]?
  /// The check only looks for a listening socket.
  public var healthListening: Bool?
  /// The port that the check asks at, where that is not the first.
  public var healthPort: UInt16?
  /// By further service, the HTTP check that decides whether the workload belongs to it: `PORT/PATH` or `/PATH`.
  public var serviceChecks: [String: String]?
  /// A WorkloadGroup of the namespace, whose template and probe fill in the fields that the request leaves open.
  public var group: String?
  /// `region/zone/subzone`; the node's when nil.
  public var locality: String?
  /// Further ports on which the application listens, by name.
  public var otherPorts: [String: UInt16]?
  public var healthDelaySeconds: Double?
  public var healthPeriodSeconds: Double?
  public var healthTimeoutSeconds: Double?
  public var healthSuccesses: Int?
  public var healthFailures: Int?
  /// The outbound port it had before, so that `http_proxy` stays true over a restart of the node.
  public var outboundPort: UInt16?
  /// The address that it was told with the port.
  public var outboundAddress: String?
  /// It was withdrawn under the node's previous process, and gets no traffic.
  public var isWithdrawn: Bool?
  /// The Unix socket of the process that has made a network for it, which hands out sockets inside; the application's calls are captured.
  public var network: String?
  /// Where that network is a container's.
  public var container: ContainerRequest?
  /// Why it gets no traffic whatever its health check finds, as a container's engine says.
  public var notReady: String?
  public var hostCapture: HostCaptureRequest?
  /// The user id of the application, where it is not that of the process that registers it.
  public var user: UInt32?
  /// Further users who may call as the workload in a hardened cluster, or all of them.
  public var allowedUsers: [UInt32]?
  public var anyUser: Bool?
  /// Ports that the node opens for it, each leading to a host and port of the mesh.
  public var forwards: [Forward]?
  /// Where the application shows metrics in Prometheus' text: `PORT/PATH`.
  public var metrics: String?

  public struct Forward: Codable, Sendable, Hashable {
    public var port: UInt16
    public var host: String
    public var target: UInt16
    public init(port: UInt16, host: String, target: UInt16) {
      self.port = port
      self.host = host
      self.target = target
    }
  }

  public init(service: String, version: String, port: UInt16, namespace: String, protocol: String) {
    self.service = service
    self.version = version
    self.port = port
    self.namespace = namespace
    self.protocol = `protocol`
    labels = [:]
    weight = 1
  }
}

/// Lines the node sends while a workload's registration lives; the registration ends with the connection.
public struct WorkloadEventLine: Codable, Sendable, Hashable {
  /// registered, starting, healthy, unhealthy, withdrawn or failed.
  public var event: String
  public var workload: String
  public var node: String
  public var detail: String
  public var outboundAddress: String?
  public var outboundPort: UInt16?
  /// Whether the application's calls are captured; nil: it has to use its outbound port.
  public var isCaptured: Bool?
  /// True in a `starting` event that tells of failed health checks.
  public var isCheckFailing: Bool?
}
