import HTTPCodec
import Proxy
import Testing

@testable import SnapshotModel

/// The workload `app` stands behind its own Service and behind `second`, whose selectors have no label in common.
@Suite("Policies of a second service", .serialized) struct SecondServiceTests {
  enum Way: CaseIterable {
    case selector, workloadSelector, workloadEntry, address, name

    var selects: Bool { self == .selector || self == .workloadSelector }
    var kind: String { self == .selector || self == .workloadEntry ? "Service" : "ServiceEntry" }
    var host: String { kind == "Service" ? "second" : "second.example" }

    func objects(to target: UInt16, isTCP: Bool) -> String {
      let (name, number) = isTCP ? ("tcp", 3306) : ("http", 80)
      func service(_ selector: String) -> String {
        ConfiguredMesh.object(
          "v1", "Service", "second", "selector: \(selector), ports: [{name: \(name), port: \(number), targetPort: \(target)}]")
      }
      func entry(_ behind: String, port: Int) -> String {
        ConfiguredMesh.object(
          "networking.istio.io/v1", "ServiceEntry", "second",
          "hosts: [\(host)], location: MESH_INTERNAL, \(behind), "
            + "ports: [{number: \(number), name: \(name), protocol: \(name.uppercased()), targetPort: \(port)}]")
      }
      let machine = "address: 127.0.0.1, serviceAccount: app, labels: {kind: vm}"
      switch self {
      case .selector: return service("{tier: back}")
      case .workloadSelector: return entry("resolution: STATIC, workloadSelector: {labels: {tier: back}}", port: Int(target))
      case .workloadEntry:
        return service("{kind: vm}") + ConfiguredMesh.object("networking.istio.io/v1", "WorkloadEntry", "vm", machine)
      case .address: return entry("resolution: STATIC, endpoints: [{\(machine)}]", port: Int(target))
      case .name: return entry("resolution: DNS, endpoints: [{address: app.default.svc.cluster.local}]", port: number)
      }
    }
  }

  private static func deny(_ kind: String, _ name: String) -> String {
    let group = kind == "Service" ? "''" : "networking.istio.io"
    return ConfiguredMesh.policy(
      "deny", "targetRefs: [{group: \(group), kind: \(kind), name: \(name)}], action: DENY, rules: [{}]")
  }

  /// Whether calls get through: from the workload's node to `app` and to `second`, then the same from the other node.
  private static func passes(_ policy: String, _ way: Way, isTCP: Bool, senderNames: Bool = true) async throws -> [Bool] {
    let origin = Origin.text("here")
    var server = ConfiguredMesh.Application.server("app", origin, isTCP ? .tcp : .http)
    server.labels = ["tier": "back"]
    func edit(_ old: MeshSnapshot) -> MeshSnapshot {
      if senderNames || old.settings.localNode == TestMesh.label("n1") { return old }
      return MeshSnapshot(
        revision: old.revision, registryVersion: old.registryVersion, settings: old.settings, services: old.services,
        addressless: old.addressless, clusters: old.clusters, workloads: old.workloads, outbound: old.outbound,
        localWorkloads: old.localWorkloads, gateways: old.gateways, tcp: old.tcp, inbound: old.inbound, sharing: [],
        leaving: old.leaving, changes: nil)
    }
    let applications: [ConfiguredMesh.Application] = [.client(), .client("far", on: "n2"), server]
    let text = way.objects(to: origin.port, isTCP: isTCP) + policy
    let passes: [Bool] = try await ConfiguredMesh.run(text, applications, editing: edit) { mesh in
      ["client", "far"].flatMap { client in ["app", way.host].map { reaches($0, from: client, isTCP: isTCP, mesh) } }
    }
    #expect(origin.requests.count == passes.count { $0 })
    return passes
  }

  private static func reaches(_ host: String, from client: String, isTCP: Bool, _ mesh: ConfiguredMesh) -> Bool {
    guard isTCP else { return mesh.ask(client, "\(host)/") == 200 }
    let wire = Wire.connect(port: mesh.outbound[client] ?? 0)
    wire.send("CONNECT \(host):3306 HTTP/1.1\r\nHost: \(host):3306\r\n\r\n")
    guard wire.receive(until: "\r\n\r\n").contains(" 200 ") else { return false }
    wire.send("GET / HTTP/1.1\r\nHost: inside\r\n\r\n")
    return wire.receive(until: "here").hasSuffix("here")
  }

  @Test(arguments: Way.allCases, [false, true]) func `its policy holds on both nodes, and for it alone`(way: Way, isTCP: Bool)
    async throws
  {
    #expect(try await Self.passes(Self.deny(way.kind, "second"), way, isTCP: isTCP) == [true, false, true, false])
  }

  @Test(arguments: Way.allCases, [false, true])
  func `it is another way in only where it selects the workload`(way: Way, isTCP: Bool) async throws {
    #expect(try await Self.passes(Self.deny("Service", "app"), way, isTCP: isTCP) == [false, way.selects, false, way.selects])
  }

  @Test(arguments: Way.allCases, [false, true])
  func `a node that names no service has to pass the policies of both`(way: Way, isTCP: Bool) async throws {
    let passes = try await Self.passes(Self.deny(way.kind, "second"), way, isTCP: isTCP, senderNames: false)
    #expect(passes == [true, false, false, false])
  }
}
