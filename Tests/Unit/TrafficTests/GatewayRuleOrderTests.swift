import MeshCompiler
import MeshObjects
import Primitives
import SnapshotModel
import TestSupport
import Testing
import Traffic

/// The rule that a gateway chooses among several VirtualServices of one host, beside a naive reading of Istio's order.
@Suite struct GatewayRuleOrderTests {
  private struct Match: Sendable {
    let text: String
    var isCatchAll: Bool = false
    /// The only port at which it is compiled.
    var port: UInt16?
    let holds: @Sendable (_ method: String, _ path: String) -> Bool
  }

  private typealias Rule = (name: String, matches: [Match])

  private static let ports: [UInt16] = [8080, 8081]
  private static let paths: [String] = ["/", "/a", "/a/b", "/b", "/c"]
  private static let everything: Match = .init(text: "{uri: {prefix: /}}", isCatchAll: true) { _, _ in true }
  private static let matches: [Match] = [
    everything,
    Match(text: "{uri: {regex: '.*'}}", isCatchAll: true) { _, _ in true },
    Match(text: "{port: 8080}", isCatchAll: true, port: 8080) { _, _ in true },
    Match(text: "{uri: {prefix: /}, method: {exact: POST}}") { method, _ in method == "POST" },
    Match(text: "{uri: {prefix: /a}}") { _, path in path.hasPrefix("/a") },
    Match(text: "{uri: {prefix: /a/b}, port: 8081}", port: 8081) { _, path in path.hasPrefix("/a/b") },
    Match(text: "{uri: {exact: /a}}") { _, path in path == "/a" },
    Match(text: "{uri: {exact: /b}}") { _, path in path == "/b" },
  ]

  /// Istio builds an object's routes up to the first that matches everything, joins the objects, and moves those routes last.
  private static func naiveChoice(among objects: [[Rule]], _ method: String, _ path: String, at port: UInt16) -> String? {
    var routes: [(name: String, match: Match)] = []
    for rules in objects {
      building: for rule in rules {
        for match in rule.matches.isEmpty ? [everything] : rule.matches where match.port ?? port == port {
          routes.append((rule.name, match))
          if match.isCatchAll { break building }
        }
      }
    }
    let sorted = routes.filter { !$0.match.isCatchAll } + routes.filter(\.match.isCatchAll)
    return sorted.first { $0.match.holds(method, path) }?.name
  }

  private static func text(of objects: [[Rule]]) -> String {
    func object(_ kind: String, _ name: String, _ spec: String) -> String {
      "{apiVersion: networking.istio.io/v1, kind: \(kind), metadata: {name: \(name)}, spec: {\(spec)}}\n---\n"
    }
    let servers = ports.map { "{port: {number: \($0), name: http-\($0), protocol: HTTP}, hosts: ['*']}" }
    var text = object("Gateway", "door", "selector: {app: edge}, servers: [\(servers.joined(separator: ", "))]")
    for (index, rules) in objects.enumerated() {
      let http = rules.map {
        "{name: \($0.name), match: [\($0.matches.map(\.text).joined(separator: ", "))], directResponse: {status: 200}}"
      }
      text += object(
        "VirtualService", "v\(index)", "hosts: [a.test], gateways: [door], http: [\(http.joined(separator: ", "))]")
    }
    return text
  }

  private static func listeners(_ text: String) throws -> [GatewayListener] {
    let changes = ChangeSet([ConfigSource(name: "order.yaml", bytes: bytes(text))])
    try #require(!changes.hasErrors, "\(changes.findings)")
    let objects = changes.objects.enumerated().map { StoredObject($0.element, created: UInt64($0.offset + 1)) }
    let node = try NodeName("n1")
    let locality = Locality(parsing: "r/z/s")
    let settings = MeshSettings(
      cluster: "test", trustDomain: "cluster.local", localNode: node, localAddress: "127.0.0.1", localLocality: locality)
    let gateway = WorkloadRecord(
      node: node, name: "edge", namespace: "default", service: nil, serviceAccount: "edge", labels: ["app": "edge"],
      address: "127.0.0.1", meshAddress: "127.0.0.1", meshPort: 15008, ports: [], locality: locality, health: .healthy,
      isGateway: true)
    return MeshSnapshot.compile(revision: 1, registryVersion: 1, objects: objects, workloads: [gateway], settings: settings)
      .snapshot.gateways
  }

  @Test func `within one object the first match wins`() throws {
    for seed in sampled(0..<UInt64(200)) {
      var random = SeededGenerator(seed: seed)
      let objects: [[Rule]] = (0...random.index(below: 3)).map { object in
        (0...random.index(below: 4)).map { rule in
          (
            "r\(object)-\(rule)",
            (0..<random.index(below: 4)).map { _ in Self.matches[random.index(below: Self.matches.count)] }
          )
        }
      }
      let text = Self.text(of: objects)
      let listeners = try Self.listeners(text)
      try #require(listeners.map(\.port) == Self.ports)
      for listener in listeners {
        for (method, path) in Self.paths.flatMap({ [("GET", $0), ("POST", $0)] }) {
          let request = TestRequest(method, path, authority: "a.test")
          let plan = Router.route(request, RequestContext(port: listener.port), in: listener.table, random: &random)
          try #require(
            plan.route.map { listener.table[$0].name } == Self.naiveChoice(among: objects, method, path, at: listener.port),
            "seed \(seed): \(method) \(path) at \(listener.port) of\n\(text)")
        }
      }
    }
  }
}
