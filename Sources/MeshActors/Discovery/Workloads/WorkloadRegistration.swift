import Capture
import Membership
import Networking
import Primitives
import SnapshotModel

/// A workload's request to be proxied, health-checked and published by its node.
public struct WorkloadRegistration: Sendable, Hashable {
  public var name: DNSLabel
  public var namespace: DNSLabel
  public var service: DNSLabel
  public var serviceAccount: DNSLabel
  public var labels: [WorkloadRegistryEntry.Label]
  /// IPv4 or IPv6 address at which the application listens.
  public var address: String
  /// The workload's first port; nil if it only makes calls.
  public var port: WorkloadRegistryEntry.Port?
  public var weight: UInt32
  public var healthCheck: HealthCheck
  public var serviceChecks: [ServiceCheck] = []
  /// The outbound port previously assigned to the application, if any.
  public var outboundPort: UInt16?
  /// The outbound address previously assigned together with `outboundPort`.
  public var outboundAddress: String?
  public var isWithdrawn: Bool = false
  /// Whether the workload's supervisor withdraws it before a clean exit.
  public var announcesEnd: Bool = false
  /// Marks the workload as unhealthy regardless of its health check. If the check passes, it is used as a last resort.
  public var notReady: String?
  /// Whether a container of the workload's service is being replaced.
  public var isInReplacement: Bool = false
  /// How undeclared ports are handled; nil if only the declared ports are protected.
  public var otherPortKind: OtherPorts?
  /// Local ports that forward to hosts in the mesh, regardless of protocol.
  public var forwards: [PortForward]
  /// The workload's `region/zone/subzone`; nil for that of the node.
  public var locality: String?
  /// The process that registers the workload. The application descends from it, or shares its systemd service.
  public var process: Int32?
  public var access = WorkloadUsers()
  public var firstOwners: FirstOwners = .known([])
  /// Whether the workload is an Envoy that serves Gateways.
  public var isGateway = false
  /// Additional named ports on which the workload listens.
  public var otherPorts: [WorkloadRegistryEntry.Port] = []
  /// The capture settings of a workload with its own network namespace. `address` then identifies that namespace.
  public var capture: NetworkCapture?
  /// How the workload's traffic is captured in the host's network; nil if it is not.
  public var hostCapture: HostCaptureSettings?

  /// The application's own Prometheus metrics endpoint, if any.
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
    name: DNSLabel, namespace: DNSLabel, service: DNSLabel, serviceAccount: DNSLabel, labels: [WorkloadRegistryEntry.Label],
    address: String, port: WorkloadRegistryEntry.Port?, weight: UInt32, healthCheck: HealthCheck, outboundPort: UInt16?,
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
  public var ports: [WorkloadRegistryEntry.Port] { (port.map { [$0] } ?? []) + otherPorts }
  public var network: PrivateNetwork? { capture.flatMap { PrivateNetworks.at($0.address) } }
  public var xdsRole: XDSRole? { XDSRole(labels: Dictionary(labels.map { ($0.key, $0.value) }) { $1 }) }
}

extension WorkloadRegistration {
  /// The keys of the labels that only the node writes.
  public static let keysOfNode: [String] = [OtherPorts.label, ContainerLabels.replacement, ContainerLabels.lastResort]

  func labelsOfNode(isLastResort: Bool) -> [WorkloadRegistryEntry.Label] {
    func value(ofFlag isSet: Bool) -> String? { isSet ? "true" : nil }
    let values = [otherPortKind?.rawValue, value(ofFlag: isInReplacement), value(ofFlag: isLastResort)]
    return zip(Self.keysOfNode, values).compactMap { key, value in
      value.map { WorkloadRegistryEntry.Label(key: key, value: $0) }
    }
  }
}

extension ApplicationOwners {
  convenience init(of workload: WorkloadRegistration) {
    let ports = workload.capture == nil ? workload.ports : []
    self.init(
      named: workload.access.own, at: ports.compactMap { SocketAddress(endpoint: workload.address, port: $0.port) },
      first: workload.firstOwners, registrar: workload.process, group: workload.hostCapture?.selector.controlGroup)
  }
}

/// Where a workload of this node shows its metrics.
public struct ScrapeTarget: Sendable {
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
  /// The error is the registration's `notReady` or a `Stranger`, not the result of the check.
  public var isReported: Bool = false
}

/// A lifecycle event of a registered workload, sent to its supervisor.
public enum WorkloadEvent: Sendable, Hashable {
  case registered(outboundAddress: String, outboundPort: UInt16)
  /// Something other than its health check keeps the workload from becoming healthy.
  case starting(reason: String)
  /// Its first health checks have failed for a while.
  case failing(FailedCheck)
  /// The first owners are known. The supervisor names them when it registers again.
  case listening(firstOwners: Set<UInt32>)
  case healthy
  case unhealthy(reason: String)
  case withdrawn
}
