import Primitives

/// The part of the mesh's DNS zone that route tables do not have.
public struct MeshNames: Sendable {
  /// Services that are more than a virtual address with TCP ports, by host.
  public var services: [String: NamedService] = [:]
  /// Virtual addresses in the mesh's domain whose host is no service: of services whose workloads have all gone, and of instances.
  public var unclaimed: [String: String] = [:]
  /// The hosts of services behind which a Gateway's own gateway runs.
  public var gatewayHosts: Set<String> = []
  /// By index into `MeshSnapshot.tcp`.
  public var clients: [Int: Client] = [:]
  /// Something is exported or imported. Until then, `clusterset.local` is left to the name servers.
  public var hasClusterSet: Bool = false

  public struct Client: Sendable {
    public let namespace: String
    /// Whether its Sidecar shows it a host of a namespace; nil without a Sidecar.
    public let sees: (@Sendable (_ host: String, _ namespace: String) -> Bool)?

    public init(namespace: String, sees: (@Sendable (String, String) -> Bool)? = nil) {
      self.namespace = namespace
      self.sees = sees
    }
  }

  public init() {}

  /// `ServiceInstance.addressHost` of all instances.
  public var instanceHosts: [String] { services.values.flatMap { $0.instances?.value.all.compactMap(\.addressHost) ?? [] } }

  /// The table of addresses is all that outlives a workload. An entry with this prefix says that the rest of its host was one of
  /// `gatewayHosts`; its address is not used.
  public static let gatewayMark = "_gateway."

  /// The hosts of `unclaimed` that are left of a Gateway's own gateways.
  public var absentGatewayHosts: Set<String> { Set(unclaimed.keys.filter { unclaimed[Self.gatewayMark + $0] != nil }) }

  public func unclaimedHost(at address: [UInt8]) -> String? {
    guard address.count == 4, address[0] == 240, let text = AddressForm.text(of: address) else { return nil }
    return unclaimed.first { $0.value == text }?.key
  }

  /// The service that a host of `unclaimed` is left of; nil for that of an instance.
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
  /// Namespaces that see it, or `*`.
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

/// A workload or a written endpoint behind a headless Service.
public struct ServiceInstance: Sendable {
  /// The label in front of the Service's name; no other workload of the Service has it.
  public var hostname: String
  /// The name and the key of its workload.
  public var workload: (name: String, key: String)?
  /// Its own address, or its node's for an application on loopback; empty where both are loopback.
  public var address: [UInt8]
  /// Where `address` does not lead to it alone: the host under which it gets a virtual address.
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

  /// Calls to loopback are never captured, so the first other address stands for an application.
  public static func capturedAddress(among addresses: [String]) -> [UInt8]? {
    addresses.compactMap { AddressForm.parse($0) }.first { address in !loopback.contains { $0.contains(address) } }
  }
  private static let loopback = ["127.0.0.0/8", "::1"].compactMap { AddressBlock($0) }
}
