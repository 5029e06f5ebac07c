import Primitives
import Testing

@testable import MeshCompiler
@testable import MeshObjects
@testable import SnapshotModel

/// Which addresses of a Gateway move, and who may hold them.
@Suite struct GatewayVIPTests {
  private static func metal(_ kind: String, _ spec: String, in namespace: String = "metallb-system") -> String {
    "{apiVersion: metallb.io/v1beta1, kind: \(kind), metadata: {name: p, namespace: \(namespace)}, spec: {\(spec)}}\n---\n"
  }

  private static func pool(_ more: String = "") -> String { metal("IPAddressPool", "addresses: [192.0.2.0/25], \(more)") }

  private static func gateway(_ name: String = "door", at addresses: String = "{value: 192.0.2.100}") -> String {
    "{apiVersion: gateway.networking.k8s.io/v1, kind: Gateway, metadata: {name: \(name), namespace: shop}, spec: "
      + "{gatewayClassName: istio, addresses: [\(addresses)], listeners: [{name: http, port: 80, protocol: HTTP}]}}\n---\n"
  }

  private static func compile(_ text: String, teams: Set<String> = [], gatewayIn namespace: String = "istio-system") throws
    -> (places: [String], vips: [GatewayVIP])
  {
    var compiler = SnapshotCompiler(settings: try Fixture.settings())
    compiler.use(teams: teams)
    compiler.replace(objects: Fixture.stored(text))
    compiler.replace(workloads: [try Fixture.workload(nil, namespace: namespace, labels: [:], isGateway: true)])
    let listeners = compiler.compile(revision: 1, registryVersion: 1).snapshot.gateways
    return (listeners.map { "\($0.bind ?? "node") \($0.gateways.joined())" }.sorted(), compiler.gatewayVIPs)
  }

  @Test func `only the Gateway that names a pool's address is served there`() throws {
    let (places, vips) = try Self.compile(Self.pool() + Self.gateway() + Self.gateway("other", at: ""))
    #expect(places == ["127.0.0.1 shop/other", "192.0.2.100 shop/door"])
    #expect(vips.map(\.gateways) == [["shop/door"]])
  }

  @Test(arguments: [
    "", metal("IPAddressPool", "addresses: [192.0.2.0/25]", in: "shop"),
    metal("IPAddressPool", "addresses: [192.0.2.0-192.0.2.99]"),
    pool("serviceAllocation: {namespaces: [bank]}"), pool("serviceAllocation: {namespaceSelectors: [{matchLabels: {a: b}}]}"),
    pool("serviceAllocation: {serviceSelectors: [{matchLabels: {a: b}}]}"),
  ])
  func `without the leave of a pool nothing moves`(pool: String) throws {
    let (places, vips) = try Self.compile(pool + Self.gateway())
    #expect(places.isEmpty && vips.isEmpty)
  }

  @Test func `a team needs a pool that names it, and a gateway of its own`() throws {
    let given = Self.pool("serviceAllocation: {namespaces: [shop]}") + Self.gateway()
    #expect(try Self.compile(Self.pool() + Self.gateway(), teams: ["shop"], gatewayIn: "shop").places == [])
    #expect(try Self.compile(given, teams: ["shop"]).places == [])
    #expect(try Self.compile(given, teams: ["shop"], gatewayIn: "shop").places == ["192.0.2.100 shop/door"])
    #expect(try Self.compile(given, teams: ["metallb-system"]).places == [])
  }

  @Test func `a worker node needs a gateway of the right namespace`() throws {
    let vips = try #require(try Self.compile(Self.pool() + Self.gateway()).vips.first)
    let admitted = ["shop", "istio-system", "bank"].map { namespace in
      vips.mayBeHeld(byWorkerWith: [GatewaySite(name: "g", namespace: namespace, labels: [:], hosts: ["192.0.2.200"])])
    }
    #expect(admitted == [true, true, false])
  }

  @Test func `an advertisement chooses nodes and interfaces`() throws {
    let spec = "interfaces: [eth1], nodeSelectors: [{matchLabels: {topology.kubernetes.io/zone: a}}]"
    let vips = try #require(try Self.compile(Self.pool() + Self.metal("L2Advertisement", spec) + Self.gateway()).vips.first)
    #expect(vips.interfaces(onNode: try NodeName("n1"), at: "west/a") == ["eth1"])
    #expect(vips.interfaces(onNode: try NodeName("n1"), at: "west/b") == nil)
  }

  @Test(arguments: [
    ("192.0.2.9-192.0.2.1", "no block or range"), ("192.0.2.1-fd00::1", "no block or range"),
    ("192.0.2.0/33", "no block or range"),
    ("0.0.0.0/0", "loopback"), ("fe80::1", "link-local"), ("192.0.2.8/29", "the address of node n1"),
  ])
  func `a wrong pool is refused`(addresses: String, words: String) {
    var settings = ReferenceRules.Settings()
    settings.nodeAddresses = ["192.0.2.15": "n1"]
    let changeSet = Fixture.changeSet(Self.metal("IPAddressPool", "addresses: ['\(addresses)']"))
    let findings = Plan(applying: changeSet, to: [], settings: settings).findings
    #expect(findings.contains { $0.severity == .error && $0.reason.contains(words) }, "\(findings)")
  }
}
