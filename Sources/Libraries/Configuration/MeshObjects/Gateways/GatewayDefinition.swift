import Primitives
import SnapshotModel

/// A gateway workload as an operator asks for it, in the cluster file or by `mesh-node gateway add`.
public struct GatewayDefinition: Codable, Sendable, Hashable {
  /// A port of the gateway's service, and the port that the gateway opens for it.
  public struct Port: Codable, Sendable, Hashable, CustomStringConvertible {
    public var port: UInt16
    public var targetPort: UInt16

    public init(_ port: UInt16, targetPort: UInt16? = nil) {
      self.port = port
      self.targetPort = targetPort ?? port
    }

    /// `80` or `80:8080`.
    public init?(parsing text: String) {
      let numbers = text.split(separator: ":", omittingEmptySubsequences: false).map { UInt16($0) ?? 0 }
      guard (1...2).contains(numbers.count), !numbers.contains(0) else { return nil }
      self.init(numbers[0], targetPort: numbers.last)
    }

    public var description: String { port == targetPort ? "\(port)" : "\(port):\(targetPort)" }
  }

  public struct Problem: Error, Sendable {
    /// The cluster file key whose value is invalid.
    public let field: String
    public let reason: String
  }

  public var name: String
  public var namespace: String
  public var serviceAccount: String
  public var labels: [String: String]
  /// The addresses to listen on. Empty means the node's addresses.
  public var addresses: [String]
  /// The ports of the service named after the gateway. If empty, there is no such service.
  public var ports: [Port]

  public static let defaultNamespace = "istio-system"
  public static let defaultPorts = [Port(80), Port(443)]
  /// The gateways that `istioctl install` makes.
  static let namesOfProfiles = ["istio-ingressgateway", "istio-egressgateway"]
  /// The default gateway, which `"gateway": true` in the cluster file creates.
  public static let nodeDefault = GatewayDefinition(name: "istio-ingressgateway", ports: [])

  /// Fills in the labels and the account that Istio's installers give a gateway of this name.
  public init(
    name: String, namespace: String? = nil, serviceAccount: String? = nil, labels: [String: String] = [:],
    addresses: [String] = [], ports: [Port]? = nil
  ) {
    let isOfProfile = Self.namesOfProfiles.contains(name)
    self.name = name
    self.namespace = namespace ?? Self.defaultNamespace
    self.serviceAccount = serviceAccount ?? (isOfProfile ? "\(name)-service-account" : name)
    self.labels = Self.labels(of: name).merging(labels) { $1 }
    self.addresses = addresses.map(AddressForm.canonical)
    self.ports = ports ?? Self.defaultPorts
  }

  private static func labels(of name: String) -> [String: String] {
    ["app": name, "istio": String(name.trimmingPrefix("istio-"))]
  }

  /// Istio's name for the workload and the Service of a Gateway of the Gateway API.
  public static func name(forGateway gateway: String) -> String { "\(gateway)-istio" }

  /// `namespace/name`
  public var key: String { "\(namespace)/\(name)" }

  /// The labels in the gateway's registry entry.
  public var publishedLabels: [String: String] {
    labels.merging(GatewayLabels.labels(isNamed: key != Self.nodeDefault.key, addresses: addresses)) { $1 }
  }

  /// The CLI command that adds this gateway to a node.
  public var command: String {
    let served = labels[GatewayLabels.gatewayName]
    var implied = Self.labels(of: name)
    implied[GatewayLabels.gatewayName] = served
    var words = ["mesh-node gateway add"]
    if served.map(Self.name(forGateway:)) != name { words.append(name) }
    if let served { words.append("--for \(served)") }
    words += ["-n", namespace]
    words += labels.filter { implied[$0.key] != $0.value }.sorted { $0.key < $1.key }.map { "--label \($0.key)=\($0.value)" }
    if serviceAccount != Self(name: name).serviceAccount { words.append("--service-account \(serviceAccount)") }
    if !Set(ports).isSubset(of: Self.defaultPorts) { words += ports.map { "--port \($0)" } }
    return (words + addresses.map { "--address \($0)" }).joined(separator: " ")
  }

  public func validate() throws(Problem) {
    for (field, text) in [("name", name), ("namespace", namespace), ("serviceAccount", serviceAccount)] {
      do throws(NameError) { _ = try DNSLabel(text) } catch { throw Problem(field: field, reason: error.description) }
    }
    let counts = [
      ("labels", labels.count, GatewayLimits.labelsMax), ("addresses", addresses.count, GatewayLimits.addressesMax),
      ("ports", ports.count, GatewayLimits.portsMax),
    ]
    for (field, count, limit) in counts where count > limit {
      throw Problem(field: field, reason: "a gateway has at most \(limit), not \(count)")
    }
    for (key, value) in labels.sorted(by: { $0.key < $1.key }) {
      if let reason = NameForm.labelProblem(key: key, value: value) { throw Problem(field: "labels", reason: reason) }
      if key.contains(".mesh-node/") { throw Problem(field: "labels", reason: "\(key) is set by the node itself") }
    }
    for address in addresses {
      guard let bytes = AddressForm.parse(address), bytes.contains(where: { $0 != 0 }) else {
        throw Problem(
          field: "addresses", reason: "'\(address.prefix(80))' is not an address of a host, such as 192.0.2.7 or 2001:db8::7")
      }
    }
    if Set(addresses).count < addresses.count { throw Problem(field: "addresses", reason: "one stands twice") }
    if Set(ports.map(\.port)).count < ports.count { throw Problem(field: "ports", reason: "one stands twice") }
    if ports.contains(where: { $0.port == 0 || $0.targetPort == 0 }) {
      throw Problem(field: "ports", reason: "ports are from 1 to 65535")
    }
  }
}

public enum GatewayLimits {
  /// The most gateways per node. Each has its own route tables, all of which are recompiled when a Gateway changes.
  public static let gatewaysMax = 256
  /// Addresses of a gateway, as many as a Gateway of the Gateway API may ask for.
  static let addressesMax = 16
  /// These labels and the addresses together must fit the 64 labels of a registry entry.
  static let labelsMax = 40
  /// The same as the port limit of a registry entry.
  static let portsMax = 64
}
