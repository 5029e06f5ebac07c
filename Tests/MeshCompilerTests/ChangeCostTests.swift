import Primitives
import Testing

@testable import MeshCompiler
@testable import MeshObjects
@testable import SnapshotModel

/// Changes of routes and endpoints, which leave the names of services as they are.
@Suite struct ChangeCostTests {
  enum Change: CaseIterable {
    case meshRoute, gatewayRoute, destinationRule, serviceEntry, workloadEntry, endpointSlice

    /// - Parameter target: the number of the service that the object leads to or stands behind.
    func text(_ number: Int, target: Int) -> String {
      let route = "http: [{route: [{destination: {host: s\(target), subset: v\(target)}}]}]"
      let address = "10.0.\(number).\(target)"
      return switch self {
      case .meshRoute: Fixture.object("VirtualService", "m\(number)", spec: "hosts: [s\(number)]\n\(route)")
      case .gatewayRoute:
        Fixture.object(
          "VirtualService", "g\(number)", spec: "hosts: [g\(number).test, t\(target).test]\ngateways: [edge]\n\(route)")
      case .destinationRule:
        Fixture.object("DestinationRule", "d\(number)", spec: "host: s\(number)\nsubsets: [{name: v\(target), labels: {a: b}}]")
      case .serviceEntry:
        Fixture.object(
          "ServiceEntry", "e\(number)",
          spec: "hosts: [e\(number).test]\nports: [{number: 80, name: http, protocol: HTTP}]\nresolution: DNS\n"
            + "endpoints: [{address: \(address)}, {address: origin\(target).test}]")
      case .workloadEntry:
        Fixture.object("WorkloadEntry", "w\(number)", spec: "address: \(address)\nlabels: {app: s\(target), a: b}")
      case .endpointSlice:
        """
        apiVersion: discovery.k8s.io/v1
        kind: EndpointSlice
        metadata: {name: l\(number), labels: {kubernetes.io/service-name: s\(target)}}
        addressType: IPv6
        ports: [{name: http, port: 80}]
        endpoints: [{addresses: ['2001:db8::\(number)']}]
        ---

        """
      }
    }
  }

  private struct Mesh {
    var compiler: SnapshotCompiler
    var objects: [ObjectKey: StoredObject] = [:]
    private let empty: SnapshotCompiler

    init(services: Int) throws {
      compiler = SnapshotCompiler(settings: try Fixture.settings())
      compiler.put(try Fixture.workload("s0"))
      compiler.put(try Fixture.workload(nil, "gw", labels: ["istio": "ingressgateway"], isGateway: true))
      empty = compiler
      let servers = [(80, "*"), (81, "t1.test")].map {
        "{port: {number: \($0), name: h\($0), protocol: HTTP}, hosts: ['\($1)']}"
      }
      try put(
        Fixture.object(
          "Gateway", "edge", spec: "selector: {istio: ingressgateway}\nservers: [\(servers.joined(separator: ", "))]"))
      for number in 0..<services {
        try put(Fixture.object("Service", "s\(number)", spec: "selector: {app: s\(number)}\nports: [{name: http, port: 80}]"))
        for change in Change.allCases { try put(change.text(number, target: number)) }
      }
      _ = compiler.compile(revision: 1, registryVersion: 1)
    }

    @discardableResult mutating func put(_ text: String) throws -> ObjectKey {
      let object = try #require(Fixture.changeSet(text).objects.first, "\(text)")
      let stored = StoredObject(object, created: objects[object.key]?.created ?? UInt64(objects.count))
      objects[object.key] = stored
      compiler.put(stored)
      return object.key
    }

    var fresh: SnapshotCompiler {
      var fresh = empty
      fresh.replace(objects: objects.values.sorted { $0.key < $1.key })
      return fresh
    }
  }

  @Test(arguments: Change.allCases) func `a change is the same work among five services and eighty`(change: Change) throws {
    let work = try [5, 80].map { services in
      var mesh = try Mesh(services: services)
      try mesh.put(change.text(2, target: 3))
      _ = mesh.compiler.compile(revision: 2, registryVersion: 1)
      return mesh.compiler.work
    }
    #expect(work[0] == work[1])
    #expect(work[0].hostsCompiled + work[0].clustersBuilt > 0)
  }

  @Test(arguments: 1...3) func `any sequence of them gives what a full compilation gives`(seed: UInt64) throws {
    var draws = SeededGenerator(seed: seed)
    var mesh = try Mesh(services: 4)
    for step in 0..<100 {
      for _ in 0...draws.below(2) {
        let change = Change.allCases[draws.index(below: Change.allCases.count)]
        let key = try mesh.put(change.text(draws.index(below: 4), target: draws.index(below: 5)))
        guard draws.below(5) == 0 else { continue }
        mesh.objects[key] = nil
        mesh.compiler.remove(key)
      }
      var fresh = mesh.fresh
      let (found, expected) = (
        mesh.compiler.compile(revision: 2, registryVersion: 1), fresh.compile(revision: 2, registryVersion: 1)
      )
      try #require(Rendering(found.snapshot).lines == Rendering(expected.snapshot).lines, "step \(step)")
      #expect(Set(found.findings) == Set(expected.findings), "step \(step)")
      #expect(mesh.compiler.namesToResolve == fresh.namesToResolve, "step \(step)")
    }
  }
}
