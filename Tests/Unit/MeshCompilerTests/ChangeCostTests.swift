import Primitives
import TestSupport
import Testing

@testable import MeshCompiler
@testable import MeshObjects
@testable import SnapshotModel

/// Changes of routes, endpoints and services, which cost the same in a mesh of any size.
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

  enum ServiceChange: CaseIterable {
    case comes, goes, hasAnotherPort, wildcardComes, aliasComes, entryGoes, isGivenAddress
    case firstWorkloadComes, firstLocalWorkloadComes, lastWorkloadGoes
  }

  /// Rules that look at many services, none of which makes it necessary to look at all.
  private static let wideRules = [
    Fixture.object(
      "VirtualService", "wide", spec: "hosts: ['*.svc.cluster.local']\nhttp: [{route: [{destination: {host: s0}}]}]"),
    Fixture.object(
      "VirtualService", "tls",
      spec: "hosts: [e0.test]\ntls: [{match: [{sniHosts: [e0.test]}], route: [{destination: {host: e0.test}}]}]"),
    Fixture.object("VirtualService", "stays", spec: "hosts: [e2.test]\nhttp: [{route: [{destination: {host: e2.test}}]}]"),
  ]

  @Test(arguments: ServiceChange.allCases) func `a service that comes, goes or changes is the same work among five and eighty`(
    change: ServiceChange
  ) throws {
    let costs = try [5, 80].map { services in
      var mesh = try Mesh(services: services)
      for rules in Self.wideRules { try mesh.put(rules) }
      let only = try Fixture.workload("only", node: "n2")
      mesh.compiler.put(only)
      _ = mesh.compiler.compile(revision: 2, registryVersion: 1)
      try make(change, in: &mesh, only: only)
      let snapshot = mesh.compiler.compile(revision: 3, registryVersion: 2).snapshot
      return (work: mesh.compiler.work, clusters: snapshot.changes?.clusters.count)
    }
    #expect(costs[0].work == costs[1].work && costs[0].clusters == costs[1].clusters, "\(costs)")
    #expect((1...2).contains(costs[0].work.servicesIndexed))
  }

  private func make(_ change: ServiceChange, in mesh: inout Mesh, only: WorkloadRecord) throws {
    switch change {
    case .comes: try mesh.put(Fixture.object("Service", "a", spec: "selector: {app: a}\nports: [{name: http, port: 80}]"))
    case .goes: mesh.compiler.remove(ObjectKey(kind: .service, namespace: "default", name: "s2"))
    case .hasAnotherPort:
      try mesh.put(Fixture.object("Service", "s2", spec: "selector: {app: s2}\nports: [{name: http, port: 81}]"))
    case .wildcardComes:
      try mesh.put(
        Fixture.object("ServiceEntry", "a", spec: "hosts: ['*.a.org']\nports: [{number: 80, name: http, protocol: HTTP}]"))
    case .aliasComes:
      try mesh.put(Fixture.object("Service", "a", spec: "type: ExternalName\nexternalName: s2.default.svc.cluster.local"))
    case .entryGoes: mesh.compiler.remove(ObjectKey(kind: .serviceEntry, namespace: "default", name: "e2"))
    case .isGivenAddress: mesh.compiler.use(allocated: ["e2.test": "240.240.0.1"])
    case .firstWorkloadComes: mesh.compiler.put(try Fixture.workload("a", node: "n2"))
    case .firstLocalWorkloadComes: mesh.compiler.put(try Fixture.workload("a"))
    case .lastWorkloadGoes: mesh.compiler.removeWorkload(only.key)
    }
  }

  @Test(arguments: sampled(1...UInt64(3))) func `any sequence of them gives what a full compilation gives`(seed: UInt64) throws
  {
    var random = SeededGenerator(seed: seed)
    var mesh = try Mesh(services: 4)
    for step in 0..<100 {
      for _ in 0...random.below(2) {
        let change = Change.allCases[random.index(below: Change.allCases.count)]
        let key = try mesh.put(change.text(random.index(below: 4), target: random.index(below: 5)))
        guard random.below(5) == 0 else { continue }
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
