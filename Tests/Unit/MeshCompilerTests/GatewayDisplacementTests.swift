import Primitives
import Testing

@testable import MeshCompiler
@testable import MeshObjects
@testable import SnapshotModel

/// Istio's Gateways and Ingresses exclude some listeners of the Gateway API: the compiler, the status and the warnings agree.
@Suite struct GatewayDisplacementTests {
  private static let key = ObjectKey(kind: .kubernetesGateway, namespace: "default", name: "door")
  private static let door = """
    {apiVersion: gateway.networking.k8s.io/v1, kind: Gateway, metadata: {name: door}, spec: {gatewayClassName: istio, \
    listeners: [{name: http, port: 80, protocol: HTTP}, {name: https, port: 443, protocol: TLS, tls: {mode: Passthrough}}]}}
    """
  private static let foreignClass =
    "{apiVersion: networking.k8s.io/v1, kind: IngressClass, metadata: {name: istio}, spec: {controller: other.test/ingress}}"

  private static func istio(_ port: Int, _ more: String = "", selecting label: String = "ingressgateway") -> String {
    """
    {apiVersion: networking.istio.io/v1, kind: Gateway, metadata: {name: taker}, spec: {selector: {istio: \(label)}, \
    servers: [{port: {number: \(port), name: http, protocol: HTTP}, hosts: ['*'], \(more)}]}}
    """
  }

  private static func ingress(_ more: String = "") -> String {
    """
    {apiVersion: networking.k8s.io/v1, kind: Ingress, metadata: {name: taker}, \
    spec: {ingressClassName: istio, defaultBackend: {service: {name: web, port: {number: 80}}}, \(more)}}
    """
  }

  private static func service(_ port: Int, to target: Int) -> String {
    """
    {apiVersion: v1, kind: Service, metadata: {name: front, namespace: istio-system}, \
    spec: {selector: {istio: ingressgateway}, ports: [{name: http, port: \(port), targetPort: \(target)}]}}
    """
  }

  private static func text(_ documents: [String]) -> String { documents.joined(separator: "\n---\n") }

  private static func workload() throws -> WorkloadRecord {
    let gateway = GatewayDefinition.nodeDefault
    return WorkloadRecord(
      node: try Fixture.node("n1"), name: gateway.name, namespace: gateway.namespace, service: nil,
      serviceAccount: gateway.serviceAccount, labels: gateway.publishedLabels, address: "127.0.0.1", meshAddress: "127.0.0.1",
      meshPort: 15008, ports: [], locality: Locality(parsing: ""), health: .healthy, isGateway: true)
  }

  private static func warnings(writing new: [String] = [], deleting gone: [String] = [], over old: [String]) throws -> [Finding]
  {
    var settings = ReferenceRules.Settings()
    settings.gatewaySites = [GatewaySite(try workload(), hosts: ["127.0.0.1"])]
    func objects(_ documents: [String]) -> [MeshObject] { documents.flatMap { Fixture.stored($0) }.map(\.object) }
    return GatewayDisplacement.findings(
      writing: objects(new), deleting: objects(gone).map(\.key),
      in: ConfigurationIndex(Fixture.stored(text(old)), domain: settings.domain), settings)
  }

  /// As `True Accepted`.
  private static func condition(_ type: String, of part: DocumentTree) -> String {
    let found = part["conditions"].items.first { $0["type"].text == type }
    return "\(found?["status"].text ?? "") \(found?["reason"].text ?? "")"
  }

  private static let cases: [(added: [String], lost: [String])] = [
    ([istio(443)], ["https"]), ([istio(80)], ["http"]), ([istio(8080)], []), ([istio(443, selecting: "other")], []),
    ([istio(443, "bind: 127.0.0.9")], ["https"]), ([istio(8443), service(8443, to: 443)], ["https"]),
    ([istio(443), service(443, to: 8443)], []), ([ingress()], ["http"]),
    ([ingress("tls: [{secretName: missing}]")], ["http", "https"]), ([ingress(), foreignClass], []),
    ([istio(80).replacing("'*'", with: "a.test")], []), ([istio(443).replacing("'*'", with: "a.test")], ["https"]),
    ([istio(80, "bind: 0.0.0.0").replacing("'*'", with: "a.test")], ["http"]),
    ([ingress("tls: [{hosts: [a.test], secretName: a}]")], ["http"]),
  ]

  @Test(arguments: cases)
  func `a listener that is not opened is warned of, and its Gateway is not programmed`(added: [String], lost: [String]) throws {
    let (text, workload) = (Self.text([Self.door] + added), try Self.workload())
    let opened = try Fixture.compile(text, [workload]).snapshot.gateways.filter { $0.gateways.contains("default/door") }
    #expect(opened.count == 2 - lost.count)
    #expect(opened.allSatisfy { !lost.contains($0.port == 80 ? "http" : "https") })

    let warnings = try Self.warnings(writing: added, over: [Self.door])
    #expect(warnings.map(\.displaced) == lost.map { _ in Self.key })

    let fleet = GatewayAPI.Fleet(nodes: [[GatewaySite(workload, hosts: ["127.0.0.1"])]])
    let all = GatewayAPI.Status(
      objects: Fixture.stored(text), services: [], domain: "cluster.local", address: "127.0.0.1", fleet: fleet)
    let status = DocumentTree(all.status(of: Self.key))
    #expect(Self.condition("Programmed", of: status) == (lost.isEmpty ? "True Programmed" : "False PortUnavailable"))
    #expect(all.displacements.count == lost.count && all.displaced == (lost.isEmpty ? [] : [Self.key]))
    let accepted: [String] = ["True Accepted", "True ListenersNotValid", "False ListenersNotValid"]
    #expect(Self.condition("Accepted", of: status) == accepted[lost.count])
    #expect(status["listeners"].items.count == 2)
    for listener in status["listeners"].items {
      let isLost = lost.contains(listener["name"].text ?? "")
      #expect(Self.condition("Programmed", of: listener) == (isLost ? "False Pending" : "True Programmed"))
      #expect(Self.condition("Accepted", of: listener) == (isLost ? "False PortUnavailable" : "True Accepted"))
    }
  }

  @Test func `deleting what has kept a server from the port is warned of`() throws {
    for (taker, shield) in [(Self.istio(443), Self.service(443, to: 8443)), (Self.ingress(), Self.foreignClass)] {
      let all = [Self.door, taker, shield]
      #expect(try Self.warnings(deleting: [shield], over: all).map(\.displaced) == [Self.key])
      #expect(try Self.warnings(deleting: [shield, taker], over: all).isEmpty)
      #expect(try Self.warnings(deleting: [shield, Self.door], over: all).isEmpty)
    }
  }

  @Test func `so is a Service that ceases to select the gateway, and no loss that was there before`() throws {
    let service = Self.service(443, to: 8443)
    let elsewhere = service.replacing("ingressgateway", with: "other")
    #expect(try Self.warnings(writing: [elsewhere], over: [Self.door, Self.istio(443), service]).count == 1)
    #expect(try Self.warnings(writing: [Self.ingress()], over: [Self.door, Self.istio(80)]).isEmpty)
  }
}
