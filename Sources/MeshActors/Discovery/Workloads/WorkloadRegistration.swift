import Capture
import Membership
import Networking
import Primitives
import SnapshotModel

/// What a workload asks of its node: to be fronted, watched and published.
public struct WorkloadRegistration: Sendable, Hashable {
  public var name: DNSLabel
  public var namespace: DNSLabel
  public var service: DNSLabel
  public var serviceAccount: DNSLabel
  public var labels: [WorkloadRow.Label]
  /// IPv4 or IPv6 address at which the application listens.
  public var address: String
  /// The workload's first port; nil if it only makes calls.
  public var port: WorkloadRow.Port?
  public var weight: UInt32
  public var healthCheck: HealthCheck
  public var serviceChecks: [ServiceCheck] = []
  /// The outbound port the application was told before, if any.
  public var outboundPort: UInt16?
  /// The outbound address that the application was told with that port.
  public var outboundAddress: String?
  public var isWithdrawn: Bool = false
  /// A reason that makes the workload unhealthy, whatever its health check finds. If that passes, it is its service's last resort.
  public var notReady: String?
  /// A container of its service is being replaced.
  public var isInReplacement: Bool = false
  /// Nil where only its declared ports are guarded.
  public var otherPortKind: OtherPorts?
  /// Ports of this node that lead to hosts of the mesh, whatever is spoken on them.
  public var forwards: [PortForward]
  /// The workload's `region/zone/subzone`; nil for that of the node.
  public var locality: String?
  /// The process that registers the workload. The application descends from it, or shares its systemd service.
  public var process: Int32?
  public var access = WorkloadUsers()
  /// Whether the workload is an Envoy that serves Gateways.
  public var isGateway = false
  /// Further ports on which it listens, each with a name of its own.
  public var otherPorts: [WorkloadRow.Port] = []
  /// Where the calls of a workload with its own network arrive. `address` is then this node's name for that network.
  public var capture: NetworkCapture?
  /// How the workload's traffic is captured in the host's network; nil if it is not.
  public var hostCapture: HostCaptureSettings?

  /// Where the application shows metrics of its own, in Prometheus' text; nil: nowhere.
  public var metrics: MetricsPath?

  public struct MetricsPath: Sendable, Hashable {
    public var port: UInt16
    /// The path begins with a slash.
    public var path: String

    public init(port: UInt16, path: String) {
      self.port = port
      self.path = path
    }
  }

  public init(
    name: DNSLabel, namespace: DNSLabel, service: DNSLabel, serviceAccount: DNSLabel, labels: [WorkloadRow.Label],
    address: String, port: WorkloadRow.Port?, weight: UInt32, healthCheck: HealthCheck, outboundPort: UInt16?,
    forwards: [PortForward] = []
  ) {
    self.name = name
    self.namespace = namespace
    self.service = service
    self.serviceAccount = serviceAccount
    self.labels = labels
    self.address = address
    self.port = port
    self.weight = weight
    self.healthCheck = healthCheck
    self.outboundPort = outboundPort
    self.forwards = forwards
  }

  public var key: WorkloadKey { WorkloadKey(namespace: namespace, name: name) }
  public var ports: [WorkloadRow.Port] { (port.map { [$0] } ?? []) + otherPorts }
  public var network: PrivateNetwork? { capture.flatMap { PrivateNetworks.at($0.address) } }
  public var xdsRole: XDSRole? { XDSRole(labels: Dictionary(labels.map { ($0.key, $0.value) }) { $1 }) }
}

extension WorkloadRegistration {
  /// The keys of the labels that only the node writes.
  public static let keysOfNode: [String] = [OtherPorts.label, ContainerLabels.replacement, ContainerLabels.lastResort]

  func labelsOfNode(isLastResort: Bool) -> [WorkloadRow.Label] {
    let values = [otherPortKind?.rawValue, isInReplacement ? "true" : nil, isLastResort ? "true" : nil]
    return zip(Self.keysOfNode, values).compactMap { key, value in value.map { WorkloadRow.Label(key: key, value: $0) } }
  }
}

/// Where a workload of this node shows its metrics.
public struct MetricsPlace: Sendable {
  public var workload: WorkloadKey
  public var app: String
  public var version: String
  public var address: String
  public var port: UInt16
  public var path: String

  /// Returns nil if the workload has no metrics page.
  init?(_ registration: WorkloadRegistration) {
    guard let metrics = registration.metrics else { return nil }
    func label(_ name: String) -> String { registration.labels.first { $0.key == name }?.value ?? "" }
    workload = registration.key
    app = label("app")
    version = label("version")
    address = registration.address
    port = metrics.port
    path = metrics.path
  }
}

/// The last health check of a workload that is not healthy.
public struct FailedCheck: Sendable, Hashable {
  public let method: HealthCheck.Method
  /// The address that this node has checked; nil for a workload without a port.
  public let address: SocketAddress?
  /// The address lies in the application's own network.
  public let isInOwnNetwork: Bool
  public let error: String
  /// The workload has not been healthy yet.
  public let isFirst: Bool
  /// The error is the registration's `notReady`, not the result of the check.
  public var isReported: Bool = false
}

/// A step in the life of a registered workload, for whoever runs it.
public enum WorkloadEvent: Sendable, Hashable {
  case registered(outboundAddress: String, outboundPort: UInt16)
  /// Something other than its health check keeps the workload from becoming healthy.
  case starting(reason: String)
  /// Its first health checks have failed for a while.
  case failing(FailedCheck)
  case healthy
  case unhealthy(reason: String)
  case withdrawn
}
