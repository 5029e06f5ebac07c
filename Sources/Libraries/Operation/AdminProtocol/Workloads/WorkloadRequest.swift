import Membership
import Networking
import Primitives
import SnapshotModel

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
  /// The users that listened first on the ports of a workload without a command, as the node has told them.
  public var firstOwners: [UInt32]?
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

extension WorkloadRequest {
  public static let portsMax: Int = RegistryLimits.portsMax

  public var workloadName: String { name ?? "\(service)-" + String(version.lowercased().map { "._".contains($0) ? "-" : $0 }) }
  public var ports: [UInt16] { (port == 0 ? [] : [port]) + (otherPorts ?? [:]).values.sorted() }

  /// Whether the application listens on loopback with no client address mode set, so that all callers look local.
  public var takesCallersForLocal: Bool {
    labels[ClientAddress.label] == nil && address.flatMap { IPAddress(AddressForm.unbracketed($0)) }?.isLoopback == true
  }
}
