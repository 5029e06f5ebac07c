import Primitives

/// The DNS data of the mesh that cannot be derived from the route tables.
public struct MeshNames: Sendable {
  /// The services that are headless, have an `externalName` or have non-TCP ports, by host.
  public var services: [String: NamedService] = [:]
  /// The allocated virtual address of each host that no service defines: a removed service, an instance or a port record.
  public var unclaimed: [String: String] = [:]
  /// For services without a Service object, the encoded `PortRecord` name, by host.
  public var portRecords: [String: String] = [:]
  /// The DNS view of each client workload, keyed by its index in `MeshSnapshot.tcp`.
  public var clients: [Int: Client] = [:]
  /// Whether any service is exported or imported. If not, `clusterset.local` queries go to the upstream name servers.
  public var hasClusterSet: Bool = false

  public struct Client: Sendable {
    public let namespace: String
    /// Tests whether the client's Sidecar imports a host from a namespace; nil if it has no Sidecar.
    public let sees: (@Sendable (_ host: String, _ namespace: String) -> Bool)?

    public init(namespace: String, sees: (@Sendable (String, String) -> Bool)? = nil) {
      self.namespace = namespace
      self.sees = sees
    }
  }

  public init() {}

  /// `ServiceInstance.addressHost` of all instances.
  public var instanceHosts: [String] { services.values.flatMap { $0.instances?.value.all.compactMap(\.addressHost) ?? [] } }

  /// Whether the name can only mean a service, whether or not that exists. A name server outside must not be asked for it,
  /// because a wildcard in the host's search domain would lead the call to a stranger.
  ///
  /// Of the form `NAME.NAMESPACE`, only `default` counts: `example.shop` and `db.prod` may be names outside.
  public static func isOfService(_ name: String, domain: String) -> Bool {
    let dot = UInt8(ascii: ".")
    let bytes = name.utf8.dropLast(name.utf8.last == dot ? 1 : 0)
    func has(_ part: String, before skipped: Int = 0) -> Bool {
      bytes.dropLast(skipped).reversed().starts(with: part.utf8.reversed()) { ASCII.lowercased($0) == $1 }
    }
    if has(domain), has(".svc.", before: domain.utf8.count) { return true }
    var dots: Int { bytes.count { $0 == dot } }
    return (has(".svc") && dots > 1) || (has(".default") && dots == 1)
  }

  /// Splits a host of the form `NAME.NAMESPACE.svc.DOMAIN`; nil for any other host, such as that of an instance.
  public static func service(ofHost host: String, domain: String) -> (name: String, namespace: String)? {
    let suffix = ".svc.\(domain)"
    let labels = host.dropLast(suffix.count).split(separator: ".")
    return host.hasSuffix(suffix) && labels.count == 2 ? (String(labels[0]), String(labels[1])) : nil
  }
}

/// A Kubernetes Service that is headless, has an `externalName`, or has ports other than TCP.
public final class NamedService: Sendable {
  public struct Port: Sendable {
    public let name: String
    /// `tcp`, `udp` or `sctp`
    public let transport: String
    public let number: UInt16

    public init(name: String, transport: String, number: UInt16) {
      self.name = name
      self.transport = transport
      self.number = number
    }
  }

  public let namespace: String
  /// The namespaces to which the service is visible, or `*`.
  public let exportTo: Set<String>
  public let addresses: [String]
  public let ports: [Port]
  public let externalName: String?
  /// nil unless it is headless.
  public let instances: Lazy<ServiceInstances>?

  public init(
    namespace: String, exportTo: Set<String>, addresses: [String], ports: [Port], externalName: String?,
    instances: Lazy<ServiceInstances>?
  ) {
    self.namespace = namespace
    self.exportTo = exportTo
    self.addresses = addresses
    self.ports = ports
    self.externalName = externalName
    self.instances = instances
  }
}

public final class ServiceInstances: Sendable {
  public let all: [ServiceInstance]
  public init(_ all: [ServiceInstance]) { self.all = all }
}

/// A workload or a manually configured endpoint of a headless Service.
public struct ServiceInstance: Sendable {
  /// The DNS label that precedes the Service's name. It is unique among the Service's workloads.
  public var hostname: String
  /// The name and the key of its workload.
  public var workload: (name: String, key: String)?
  /// The instance's address, or its node's if it listens on loopback. Empty if the node's is loopback too.
  public var address: [UInt8]
  /// The host under which the instance gets a virtual address, if `address` does not identify it uniquely.
  public var addressHost: String?
  public var isReady: Bool
  /// The ports of its SRV records, by name.
  public var ports: [String: UInt16]

  public init(hostname: String, address: [UInt8], isReady: Bool, ports: [String: UInt16]) {
    self.hostname = hostname
    self.address = address
    self.isReady = isReady
    self.ports = ports
  }

  /// Returns the first non-loopback address, because traffic to loopback is never captured.
  public static func capturedAddress(among addresses: [String]) -> [UInt8]? {
    addresses.compactMap { AddressForm.parse($0) }.first { address in !loopback.contains { $0.contains(address) } }
  }
  private static let loopback = ["127.0.0.0/8", "::1"].compactMap { AddressBlock($0) }
}
