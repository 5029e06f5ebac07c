import AdminProtocol
import TestSupport

@testable import NodeSetup
@testable import Nodes

/// A mesh of processes with Bookinfo's services, a gateway on every node, and the answers of nodes as values.
final class TestCluster: ProcessCluster {
  /// Port of the gateway in the test's configuration.
  static let gatewayPort: UInt16 = 8080
  static let ports = MeshPorts()

  /// - Parameter settings: further keys of cluster.json, each followed by a comma.
  convenience init(nodes: Int = 3, settings: String = "") throws {
    try self.init(program: Programs.meshNode, nodes: nodes, settings: settings, seed: TestConfiguration.services)
  }

  /// `mesh-node run` of a Bookinfo service, registered and healthy.
  @discardableResult
  func run(_ service: String, version: String = "v1", on node: String, port: UInt16) throws -> RunningProcess {
    let process = try launch(service, version: version, on: node, port: port)
    try eventually("\(service)-\(version) on \(node) to be healthy") {
      try process.isRunning && healthy(service, at: node).contains { $0.node == node }
    }
    return process
  }

  /// `mesh-node run` of a Bookinfo service, without waiting for it.
  @discardableResult
  func launch(
    _ service: String, version: String = "v1", on node: String, port: UInt16, options: [String] = [],
    command: [String]? = nil
  ) throws -> RunningProcess {
    let application =
      command ?? [Programs.bookinfo, service, "--version", version, "--port", "\(port)", "--address", address(node)]
    let named = ["--service", service, "--version", version, "--service-account", "bookinfo-\(service)"]
    return try run(
      as: "\(service)-\(version)@\(node)", on: node,
      named + ["--port", "\(port)", "--service-port", "9080", "--stop-timeout", "3s"] + options, command: application)
  }

  func status(_ node: String) throws -> NodeStatus { try ask(node, "/v1/status") }
  func certificates(_ node: String) throws -> [CertificateInfo] { try ask(node, "/v1/certificates") }

  /// How `node` sees another one: alive, suspect, dead or left; nil when it does not know it.
  func state(of other: String, at node: String) throws -> String? {
    try ask(node, "/v1/members", as: [MemberInfo].self).first { $0.name == other }?.state
  }

  func endpoints(of service: String, at node: String) throws -> [EndpointInfo] {
    try ask(node, "/v1/services", as: [ServiceInfo].self).first { $0.name == service }?.endpoints ?? []
  }

  /// One request through a node's gateway on a new connection.
  func get(_ path: String, through node: String) throws -> Answer {
    try RawClient(address(node), Self.gatewayPort).request("GET", path, headers: ["connection: close"])
  }

  func waitUntilServed(_ path: String, through node: String) throws {
    try eventually("\(path) to be served through \(node)") { try get(path, through: node).status == 200 }
  }

  /// A node's metrics page.
  func metrics(_ node: String) throws -> String {
    let answer = try RawClient(address(node), Self.ports.metrics).request("GET", "/metrics")
    guard answer.status == 200 else { throw Unexpected("metrics of \(node): \(answer.status)") }
    return answer.body
  }
}

/// What the clusters of these tests are configured with.
enum TestConfiguration {
  /// Three services, and a gateway that routes to each by path.
  static let services =
    ["details", "reviews", "ratings"].map(service).joined(separator: "---\n") + """
      ---
      apiVersion: networking.istio.io/v1
      kind: Gateway
      metadata: { name: entrance }
      spec:
        selector: { istio: ingressgateway }
        servers:
          - port: { number: 8080, name: http, protocol: HTTP }
            hosts: ["*"]
      ---
      apiVersion: networking.istio.io/v1
      kind: VirtualService
      metadata: { name: entrance }
      spec:
        hosts: ["*"]
        gateways: [entrance]
        http:
          - match: [{ uri: { prefix: /details } }]
            route: [{ destination: { host: details, port: { number: 9080 } } }]
          - match: [{ uri: { prefix: /reviews } }]
            route: [{ destination: { host: reviews, port: { number: 9080 } } }]
          - match: [{ uri: { prefix: /ratings } }]
            route: [{ destination: { host: ratings, port: { number: 9080 } } }]

      """

  private static func service(_ name: String) -> String {
    """
    apiVersion: v1
    kind: ServiceAccount
    metadata: { name: bookinfo-\(name) }
    ---
    apiVersion: v1
    kind: Service
    metadata: { name: \(name) }
    spec:
      selector: { app: \(name) }
      ports: [{ name: http, port: 9080 }]

    """
  }

  /// A rule that changes nothing a request would notice.
  static func rule(_ name: String, connections: Int = 100) -> String {
    """
    apiVersion: networking.istio.io/v1
    kind: DestinationRule
    metadata: { name: \(name) }
    spec:
      host: details
      trafficPolicy: { connectionPool: { tcp: { maxConnections: \(connections) } } }

    """
  }
}
