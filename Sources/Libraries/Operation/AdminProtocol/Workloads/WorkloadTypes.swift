/// One service of `mesh-node services`.
public struct ServiceInfo: Codable, Sendable, Hashable {
  public var name: String
  public var namespace: String
  public var host: String
  public var ports: [String]
  public var address: String?
  public var endpoints: [EndpointInfo]
  /// True if neither an object nor a workload defines it any more.
  public var absent: Bool?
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
  /// `http`, `http2`, `grpc`, `tcp`, or `auto` to detect the protocol from the first bytes.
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
  /// The health check's port, if it is not the workload's first port.
  public var healthPort: UInt16?
  /// For each additional service, the HTTP check that decides whether the workload is in it: `PORT/PATH` or `/PATH`.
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
  /// The workload's previous outbound port, so that its `http_proxy` stays valid across a node restart.
  public var outboundPort: UInt16?
  /// The outbound address that the workload was given with that port.
  public var outboundAddress: String?
  /// Whether the workload was withdrawn under the node's previous process, and so must get no traffic.
  public var isWithdrawn: Bool?
  /// Whether the client withdraws the workload before a clean exit, so that any other disconnect is a crash.
  public var announcesEnd: Bool?
  /// The Unix socket that hands out sockets inside the workload's network namespace. If set, its calls are captured.
  public var network: String?
  /// Set if the workload's network belongs to a container.
  public var container: ContainerRequest?
  /// Why the container engine reports the workload as not ready. It then gets no traffic, even if healthy.
  public var notReady: String?
  public var hostCapture: HostCaptureRequest?
  /// The user id of the application, where it is not that of the process that registers it.
  public var user: UInt32?
  /// Additional users, or all users, who may make calls with the workload's identity in a hardened cluster.
  public var allowedUsers: [UInt32]?
  public var anyUser: Bool?
  /// Local ports that the node opens for the workload, each forwarding to a host and port in the mesh.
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
