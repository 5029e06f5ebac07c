import Primitives
import TestSupport
import Testing

@testable import MeshCompiler
@testable import MeshObjects
@testable import SnapshotModel

@Suite struct SharedServiceTests {
  private static let host = "web.default.svc.clusterset.local"
  private static let export = "apiVersion: multicluster.x-k8s.io/v1alpha1\nkind: ServiceExport\nmetadata: {name: web}\n---\n"
  private static let spanning = """
    apiVersion: v1
    kind: ConfigMap
    metadata: {name: istio, namespace: istio-system}
    data: {mesh: "serviceSettings: [{settings: {clusterLocal: false}, hosts: ['*']}]"}
    ---

    """

  private func web(
    at site: String, _ relation: RemoteSite.Relation = .peer, distance: Int = 0, port: UInt16 = 9080, isReachable: Bool = true
  ) throws -> ImportedService {
    let workload = ExportedService.Workload(
      name: "web-v1", node: try NodeName("n1"), serviceAccount: "web", labels: ["app": "web", RemoteSite.label: "test"],
      locality: "\(site)/a/1",
      weight: 1, health: .healthy, ports: [8000])
    return ImportedService(
      ExportedService(
        namespace: "default", name: "web", ports: [Service.Port(number: port, name: "http", protocol: .http)],
        workloads: [workload]),
      from: RemoteSite(
        name: try DNSLabel(site), trustDomain: site, relation: relation, distance: distance, isReachable: isReachable))
  }

  private func compile(
    _ text: String, _ workloads: [WorkloadRecord], _ imports: [ImportedService], by compiler: inout SnapshotCompiler
  ) throws -> MeshSnapshot {
    compiler.use(imports: imports)
    compiler.replace(objects: Fixture.stored(text))
    compiler.replace(workloads: workloads + [try Fixture.workload(nil)])
    return compiler.compile(revision: 1, registryVersion: 1).snapshot
  }

  /// Each endpoint as its priority and site.
  private func order(
    _ text: String = "", _ workloads: [WorkloadRecord], _ imports: [ImportedService], cluster: String = "9080||\(host)"
  ) throws -> [String]? {
    var compiler = SnapshotCompiler(settings: try Fixture.settings())
    return try compile(text, workloads, imports, by: &compiler).cluster("outbound|\(cluster)")?.endpoints.map {
      "\($0.priority) \($0.mesh?.site?.site.string ?? "here")"
    }.sorted()
  }

  @Test func `the shared name leads here, then to the nearest site; the own name stays here unless the settings say otherwise`()
    throws
  {
    var sick = try Fixture.workload("web", node: "n2")
    sick.health = .unhealthy
    let (own, imports) = (
      try Fixture.workload("web"),
      try [web(at: "far", distance: 9), web(at: "gone", isReachable: false), web(at: "near", distance: 1)]
    )
    #expect(try order("", [own, sick], imports) == ["0 here", "1 near", "2 far", "3 here", "4 gone"])
    #expect(try order("", [own], imports, cluster: "9080||web.default.svc.cluster.local") == ["0 here"])
    #expect(
      try order(Self.spanning, [], imports, cluster: "9080||web.default.svc.cluster.local") == ["0 near", "1 far", "2 gone"])
    #expect(try order("", [own], []) == nil && order(Self.export, [own], []) == ["0 here"])
  }

  @Test func `a DestinationRule overrides the order, and no site passes for another`() throws {
    let rule = Fixture.object(
      "DestinationRule", "web",
      spec: """
        host: \(Self.host)
        trafficPolicy: {loadBalancer: {localityLbSetting: {failover: [{from: local, to: far}]}}}
        subsets: [{name: own, labels: {\(RemoteSite.label): test}}, {name: anna, labels: {\(RemoteSite.label): anna}}]
        """)
    let (own, imports) = (
      try Fixture.workload("web"), try [web(at: "anna", .guest), web(at: "far", distance: 9), web(at: "near")]
    )
    #expect(try order(rule, [own], imports) == ["0 here", "1 far", "2 near"])
    #expect(try order(rule, [own], imports, cluster: "9080|own|\(Self.host)") == ["0 here"])
    #expect(try order(rule, [own], imports, cluster: "9080|anna|\(Self.host)") == ["0 anna"])
  }

  @Test func `a port that only another site has leads only there, and moves no other`() throws {
    let service = Fixture.object("Service", "web", spec: "ports: [{port: 80}]")
    let (own, imports) = (try Fixture.workload("web"), try [web(at: "west")])
    #expect(
      try order(service, [own], imports) == ["0 west"]
        && order(service, [own], imports, cluster: "80||\(Self.host)") == ["0 here"])
  }

  @Test func `an import opens no port here, and policies for a Service hold under its shared name`() throws {
    let policy =
      "apiVersion: security.istio.io/v1\nkind: AuthorizationPolicy\nmetadata: {name: none}\nspec: {targetRefs: [{group: '', kind: Service, name: web}]}\n---\n"
    var compiler = SnapshotCompiler(settings: try Fixture.settings())
    for (text, ports) in [(policy, []), (policy + Self.export, [UInt16(9080)])] {
      let snapshot = try compile(text, [Fixture.workload("web")], [web(at: "west")], by: &compiler)
      let (local, shared) = (
        try #require(snapshot.localWorkloads.last), try #require(snapshot.firstService { $0.host == Self.host })
      )
      #expect(local.exportedPorts == ports && local.accessByService[shared]?.requests.allowAtServices.count == 1)
    }
  }

  @Test(arguments: sampled(1...UInt64(4)))
  func `any sequence of exports, imports and names gives what a full compilation gives`(seed: UInt64)
    throws
  {
    var (random, compiler) = (SeededGenerator(seed: seed), SnapshotCompiler(settings: try Fixture.settings()))
    var flags = [Bool](repeating: false, count: 11)
    for step in 0..<150 {
      for _ in 0...random.below(2) { flags[random.index(below: flags.count)].toggle() }
      func chosen<Item>(_ items: [Item], from first: Int) -> [Item] {
        items.indices.filter { flags[first + $0] }.map { items[$0] }
      }
      let text = chosen(
        [Self.spanning, Self.export, Fixture.object("Service", "web", spec: "selector: {app: web}\nports: [{port: 9080}]")],
        from: 0
      ).joined()
      let workloads = chosen(try [Fixture.workload("web"), Fixture.workload("web", node: "n2")], from: 3)
      let imports = chosen(
        try [
          web(at: "anna", .guest), web(at: "east", .host), web(at: "west", port: flags[8] ? 80 : 9080, isReachable: flags[9]),
        ], from: 5)
      var fresh = SnapshotCompiler(settings: try Fixture.settings())
      fresh.use(trustDomain: flags[10] ? "own" : "cluster.local", aliases: [])
      compiler.use(trustDomain: flags[10] ? "own" : "cluster.local", aliases: [])
      let (found, expected) = (
        try compile(text, workloads, imports, by: &compiler), try compile(text, workloads, imports, by: &fresh)
      )
      try #require(Rendering(found).lines == Rendering(expected).lines, "seed \(seed), step \(step)")
      #expect(
        compiler.exports == fresh.exports
          && found.localWorkloads.map(\.exportedPorts) == expected.localWorkloads.map(\.exportedPorts))
    }
  }
}
