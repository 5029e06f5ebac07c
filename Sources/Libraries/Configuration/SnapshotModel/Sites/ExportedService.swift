import Primitives

/// A service as one site advertises it to another. It contains no addresses.
public struct ExportedService: Sendable, Hashable {
  /// The domain of cross-site service names (Kubernetes, KEP-1645).
  public static let domain: String = "clusterset.local"
  public static let suffix: String = ".svc.\(domain)"

  public var namespace: String
  public var name: String
  public var ports: [Service.Port]
  public var workloads: [Workload]

  public struct Workload: Sendable, Hashable {
    public var name: String
    public var node: NodeName
    public var serviceAccount: String
    public var labels: [String: String]
    public var locality: String
    public var weight: UInt32
    public var health: EndpointHealth
    /// The workload's target port for each port of the service, or 0 if it has none.
    public var ports: [UInt16]

    public init(
      name: String, node: NodeName, serviceAccount: String, labels: [String: String], locality: String, weight: UInt32,
      health: EndpointHealth, ports: [UInt16]
    ) {
      self.name = name
      self.node = node
      self.serviceAccount = serviceAccount
      self.labels = labels
      self.locality = locality
      self.weight = weight
      self.health = health
      self.ports = ports
    }
  }

  public init(namespace: String, name: String, ports: [Service.Port], workloads: [Workload]) {
    self.namespace = namespace
    self.name = name
    self.ports = ports
    self.workloads = workloads
  }

  /// `reviews.shop.svc.clusterset.local`
  public static func host(_ name: String, in namespace: String) -> String { "\(name).\(namespace)\(suffix)" }

  /// Strips the site label from a host such as `east.reviews.shop.svc.clusterset.local`; nil if it has none.
  public static func wholeHost(of host: String) -> String? {
    guard host.hasSuffix(suffix), !host.hasPrefix("*"), host.dropLast(suffix.count).count(where: { $0 == "." }) == 2 else {
      return nil
    }
    return String(host.drop { $0 != "." }.dropFirst())
  }

  /// Converts a `clusterset.local` host to the service's host in the local domain; nil for any other host.
  public static func ownHost(of host: String, domain: String) -> String? {
    host.hasSuffix(suffix) ? host.dropLast(Self.domain.count) + domain : nil
  }

  /// `shop/reviews`
  public var id: String { "\(namespace)/\(name)" }

  public var healthyCount: Int { workloads.count { $0.health == .healthy } }
}
