import Primitives

/// A service: a host name with ports, backed by workloads.
public struct Service: Sendable, Hashable {
  /// Fully qualified, lower case: `reviews.default.svc.cluster.local`.
  public var host: String
  /// Short name: `reviews`.
  public var name: String
  public var namespace: String
  public var origin: Origin
  public var ports: [Port]
  /// The UDP ports, which only gateways forward to.
  public var udpPorts: [UDPPort] = []
  /// Virtual addresses, when allocated or written.
  public var addresses: [String]
  /// CIDR blocks of the service: connections to any address in them belong to it.
  public var blocks: [AddressBlock] = []
  public var isExternal: Bool
  /// Whether it gets a virtual address when none is written.
  public var allocatesAddress = true
  /// Its name resolves to the addresses of its endpoints (`clusterIP: None`).
  public var isHeadless = false
  /// Whether an allocated address comes with one of IPv6.
  public var isDualStack = false
  /// How long new requests wait while the service has no available endpoint.
  public var endpointWait: Duration?
  /// Whether the service is only remembered, because no object or workload defines it any more.
  public var isAbsent: Bool = false
  /// The service is absent, and no record of its ports is left.
  public var isBareName: Bool { isAbsent && ports.isEmpty }
  /// One of its containers is being replaced.
  public var isInReplacement: Bool = false
  /// Its workloads take calls at undeclared ports too; see `OtherPorts`.
  public var hasOtherPorts: Bool { otherPorts != nil }
  public var otherPorts: PortProtocol?

  public enum Origin: Sendable, Hashable {
    case kubernetesService, serviceEntry
    /// Implied by `run --service` without a Service object.
    case registration
    /// Implied by a ServiceExport of this site or of another.
    case serviceImport
  }
  public struct Port: Sendable, Hashable {
    public var number: UInt16
    public var name: String
    public var `protocol`: PortProtocol
    public init(number: UInt16, name: String, protocol: PortProtocol) {
      self.number = number
      self.name = name
      self.protocol = `protocol`
    }
  }
  public struct UDPPort: Sendable, Hashable {
    public var number: UInt16
    public var name: String
    /// The target port, by number or by name. If neither is set, it equals `number`.
    public var target: UInt16?
    public var targetName: String?
    public init(number: UInt16, name: String, target: UInt16? = nil) {
      self.number = number
      self.name = name
      self.target = target
    }
  }
  public init(
    host: String, name: String, namespace: String, origin: Origin, ports: [Port], addresses: [String] = [],
    isExternal: Bool = false
  ) {
    self.host = host
    self.name = name
    self.namespace = namespace
    self.origin = origin
    self.ports = ports
    self.addresses = addresses
    self.isExternal = isExternal
  }

  /// How long a request currently waits for an endpoint; nil if it fails immediately.
  public var waitLimit: Duration? { endpointWait ?? (isInReplacement ? ContainerLabels.replacementWait : nil) }

  /// Whether its name resolves to no address of its own.
  package var isAddressless: Bool { isHeadless || addresses.isEmpty }
  package var awaitsAddress: Bool { addresses.isEmpty && blocks.isEmpty && allocatesAddress }

  /// By host, then namespace.
  public func precedes(_ other: Service) -> Bool {
    host != other.host ? host.utf8.lexicographicallyPrecedes(other.host.utf8) : namespace < other.namespace
  }
}
