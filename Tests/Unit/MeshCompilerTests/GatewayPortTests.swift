import Primitives
import Testing

@testable import MeshCompiler
@testable import MeshObjects
@testable import SnapshotModel

/// Ports of the nodes themselves are nobody else's.
@Suite struct GatewayPortTests {
  private static var ports: NodePorts {
    var ports = NodePorts(mesh: 15008, link: 15010, metrics: 15020, health: 15021, outboundFirst: 15100)
    ports.outboundCount = 2
    return ports
  }

  private static func istio(_ port: Int, bind: String = "") -> String {
    Fixture.object(
      "Gateway", "g",
      spec:
        "selector: {istio: ingressgateway}\nservers:\n- port: {number: \(port), name: http, protocol: HTTP}\n  hosts: ['*']\(bind)"
    )
  }
  private static func kubernetes(_ port: Int, _ spoken: String = "HTTP") -> String {
    """
    apiVersion: gateway.networking.k8s.io/v1
    kind: Gateway
    metadata: {name: k, namespace: default}
    spec: {gatewayClassName: istio, listeners: [{name: web, port: \(port), protocol: \(spoken)}]}

    """
  }

  private static func errors(_ text: String) -> [Finding] {
    var settings = ReferenceRules.Settings()
    settings.nodePorts = ports
    return Plan(applying: Fixture.changeSet(text), to: [], settings: settings).findings.filter { $0.severity == .error }
  }

  @Test(arguments: [
    (15008, "mesh port"), (15010, "links"), (15020, "metrics"), (15021, "health"), (15100, "workloads"), (15101, "workloads"),
  ])
  func `a Gateway on a port of the nodes is refused with its owner`(port: Int, owner: String) {
    for (text, path) in [(Self.istio(port), "spec.servers[0].port.number"), (Self.kubernetes(port), "spec.listeners[0].port")] {
      let errors = Self.errors(text)
      #expect(errors.map(\.path.description) == [path])
      #expect(errors.first?.reason.contains("port \(port) is") == true && errors.first?.reason.contains(owner) == true)
    }
  }

  @Test func `other ports, addresses and protocols are free`() {
    for port in [80, 8080, 15102, 15443] { #expect(Self.errors(Self.istio(port) + Self.kubernetes(port)).isEmpty) }
    #expect(Self.errors(Self.istio(15008, bind: "\n  bind: 192.0.2.1")).isEmpty)
    #expect(!Self.errors(Self.istio(15008, bind: "\n  bind: 0.0.0.0")).isEmpty)
    // A waypoint's, which nobody opens here.
    #expect(Self.errors(Self.kubernetes(15008, "HBONE")).isEmpty)
  }

  @Test func `whatever is stored, such a port is not opened`() throws {
    var settings = try Fixture.settings()
    settings.nodePorts = NodePorts(mesh: 15008, link: 15010, metrics: 15020, health: 15021, outboundFirst: 15100)
    let gateway = try Fixture.workload(nil, "gw", labels: ["istio": "ingressgateway"], isGateway: true)
    for (port, isOpen) in [(15008, false), (15010, false), (15101, true), (8080, true)] {
      for text in [Self.istio(port), Self.kubernetes(port)] {
        let (snapshot, findings) = try Fixture.compile(text, [gateway], settings: settings)
        #expect(snapshot.gateways.map { Int($0.port) } == (isOpen ? [port] : []))
        #expect(findings.contains { $0.code == "IST0145" && $0.reason.contains("port \(port) is") } == !isOpen)
      }
    }
  }
}
