import FoundationEssentials
import Primitives
import TestSupport
import Testing

@testable import MeshCompiler
@testable import MeshObjects
@testable import SnapshotModel

/// The compiler that keeps what did not change, against a full compilation of the same state.
@Suite struct IncrementalCompileTests {
  private struct State {
    var objects: [ObjectKey: StoredObject] = [:]
    var workloads: [String: WorkloadRecord] = [:]
    var revision: UInt64 = 0
    /// The mesh's own configuration is another, after which snapshots begin anew.
    var beganAnew = false
    var allocated: [String: String] = [:]

    mutating func put(_ text: String, _ compiler: inout SnapshotCompiler) throws {
      let changeSet = Fixture.changeSet(text)
      try #require(!changeSet.hasErrors, "\(changeSet.findings)")
      revision += 1
      for object in changeSet.objects {
        let stored = StoredObject(object, created: objects[object.key]?.created ?? revision)
        objects[object.key] = stored
        compiler.put(stored)
        if object.key == MeshConfiguration.key { beganAnew = true }
      }
    }

    mutating func put(_ workload: WorkloadRecord, _ compiler: inout SnapshotCompiler) {
      workloads[workload.key] = workload
      compiler.put(workload)
    }

    /// The clusters of undeclared ports that the full compilations have made so far.
    private var undeclared: [ClusterInput] = []

    func full(_ settings: MeshSettings) -> (snapshot: MeshSnapshot, findings: [Finding]) {
      var compiler = fresh(settings)
      return compiler.compile(revision: revision, registryVersion: 1)
    }

    /// A cluster of an undeclared port outlives its route, for as long as a client could be routed to it.
    mutating func fullWithEarlierPorts(_ settings: MeshSettings) -> (snapshot: MeshSnapshot, findings: [Finding]) {
      var compiler = fresh(settings)
      var result = compiler.compile(revision: revision, registryVersion: 1)
      let unrouted = undeclared.filter { compiler.pool.byKey[$0.key] == nil }
      for old in unrouted {
        guard let service = compiler.pool.catalog.index(of: old.key.service),
          compiler.pool.catalog.entries[service].service.hasOtherPorts
        else { continue }
        _ = compiler.pool.add(.init(key: old.key, rule: old.rule, client: old.client, service: service))
      }
      if !unrouted.isEmpty {
        compiler.routes = CompiledRoutes()
        result = compiler.compile(revision: revision, registryVersion: 1)
      }
      undeclared = compiler.pool.inputs.compactMap(\.self).filter { input in
        !input.key.isUDP && !input.entry.service.routedPorts.contains { $0.number == input.key.port }
      }
      return result
    }

    private func fresh(_ settings: MeshSettings) -> SnapshotCompiler {
      var compiler = SnapshotCompiler(settings: settings)
      compiler.use(allocated: allocated)
      compiler.replace(objects: objects.values.sorted { $0.key < $1.key })
      compiler.replace(workloads: workloads.values.sorted { $0.key < $1.key })
      return compiler
    }
  }

  @Test(arguments: sampled(1...UInt64(6))) func `any sequence of edits gives what a full compilation gives`(seed: UInt64) throws
  {
    var random = SeededGenerator(seed: seed)
    let settings = try Fixture.settings()
    var compiler = SnapshotCompiler(settings: settings)
    var state = State()
    state.put(try Fixture.workload("s0"), &compiler)
    state.put(
      try Fixture.workload(nil, "gw", namespace: "default", labels: ["istio": "ingressgateway"], isGateway: true), &compiler)
    var last: MeshSnapshot?
    for step in 0..<40 {
      for _ in 0...random.below(3) { try edit(&state, &compiler, &random) }
      let (snapshot, findings) = compiler.compile(revision: state.revision, registryVersion: 1)
      let expected = state.full(settings)
      #expect(Rendering(snapshot).lines == Rendering(expected.snapshot).lines, "seed \(seed), step \(step)")
      #expect(Set(findings) == Set(expected.findings), "seed \(seed), step \(step)")
      if let last, !state.beganAnew { checkChanges(from: last, to: snapshot) }
      state.beganAnew = false
      call(snapshot, &random)
      last = snapshot
    }
  }

  /// Single changes take the short way, which compiles the named hosts again and nothing else.
  @Test(arguments: sampled(1...UInt64(3))) func `rules changed one at a time give what a full compilation gives`(seed: UInt64)
    throws
  {
    var random = SeededGenerator(seed: seed)
    let settings = try Fixture.settings()
    var compiler = SnapshotCompiler(settings: settings)
    var state = State()
    for index in 0..<6 {
      for namespace in ["default", "other"] {
        try state.put(
          Fixture.object(
            "Service", "s\(index)", namespace: namespace,
            spec: "selector: {app: s\(index)}\nports: [{name: http, port: 80, targetPort: 9080}]"), &compiler)
      }
      try state.put(destinationRule(UInt64(index), "default", &random), &compiler)
    }
    try state.put(
      Fixture.object(
        "Gateway", "g0",
        spec: "selector: {istio: ingressgateway}\nservers:\n- port: {number: 8080, name: http, protocol: HTTP}\n  hosts: ['*']"),
      &compiler)
    for (service, version) in [("s0", "v0"), ("s0", "v1"), ("s1", "v1")] {
      state.put(try Fixture.workload(service, version), &compiler)
      state.put(try Fixture.workload(service, version, namespace: "other"), &compiler)
    }
    state.put(
      try Fixture.workload(nil, "gw", namespace: "default", labels: ["istio": "ingressgateway"], isGateway: true), &compiler)
    _ = compiler.compile(revision: state.revision, registryVersion: 1)
    var short = 0
    for step in 0..<60 {
      let namespace = ["default", "other"][Int(random.below(2))]
      let rules = state.objects.keys.filter { $0.kind == .virtualService }.sorted()
      if random.below(4) == 0, !rules.isEmpty {
        let key = rules[Int(random.below(UInt64(rules.count)))]
        state.objects[key] = nil
        state.revision += 1
        compiler.remove(key)
      } else {
        try state.put(virtualService(random.below(6), namespace, &random), &compiler)
      }
      let (snapshot, findings) = compiler.compile(revision: state.revision, registryVersion: 1)
      let expected = state.full(settings)
      #expect(Rendering(snapshot).lines == Rendering(expected.snapshot).lines, "seed \(seed), step \(step)")
      #expect(Set(findings) == Set(expected.findings), "seed \(seed), step \(step)")
      if compiler.work.destinationQueries < 20 { short += 1 }
      call(snapshot, &random)
    }
    #expect(short > 5, "the short way was hardly taken")
  }

  /// Mostly one change for a snapshot, of every kind, so that what is narrowed to that change is what is compared.
  @Test(arguments: Self.drawnSeeds) func `any single change of any kind gives what a full compilation gives`(
    seed: UInt64
  ) throws {
    try follow(DrawnObjects(random: SeededGenerator(seed: seed), usesGatewayAPI: seed % 4 == 0), seed: seed)
  }

  @Test(arguments: Self.drawnSeeds) func `services that come and go give what a full compilation gives`(seed: UInt64)
    throws
  {
    try follow(DrawnObjects(random: SeededGenerator(seed: seed), prefersServices: true), seed: seed)
  }

  /// The older object has the host, whether it has rules for connections or not.
  @Test func `rules for connections come into force when an older object for requests goes`() throws {
    let settings = try Fixture.settings()
    var compiler = SnapshotCompiler(settings: settings)
    var state = State()
    state.put(try Fixture.workload("client"), &compiler)
    for text in [
      Fixture.object("Service", "a", spec: "ports: [{name: tcp, port: 9000}]"),
      Fixture.object("VirtualService", "older", spec: "hosts: [a]\nhttp: [{route: [{destination: {host: a}}]}]"),
      Fixture.object("VirtualService", "younger", spec: "hosts: [a]\ntcp: [{route: [{destination: {host: client}}]}]"),
    ] { try state.put(text, &compiler) }
    _ = compiler.compile(revision: 1, registryVersion: 1)
    compiler.remove(ObjectKey(kind: .virtualService, namespace: "default", name: "older"))
    let snapshot = compiler.compile(revision: 2, registryVersion: 1).snapshot
    #expect(snapshot.tcp[0].port(9000)?.services.first?.routes.first?.origin?.name == "younger")
  }

  private func follow(_ drawn: DrawnObjects, seed: UInt64) throws {
    let settings = try Fixture.settings()
    var objects = drawn
    var compiler = SnapshotCompiler(settings: settings)
    var state = State()
    // No drawn object is in these namespaces or names them, so they share a table while the others come to have their own.
    let sharing = seed % 2 == 0 ? [] : [("s0", "plain"), ("s1", "quiet")]
    for (service, namespace) in [("s0", "default"), ("s0", "other"), ("s1", "third"), ("s2", "default")] + sharing {
      state.put(try Fixture.workload(service, "here", namespace: namespace), &compiler)
    }
    state.put(
      try Fixture.workload(nil, "gw", namespace: "default", labels: ["istio": "ingressgateway"], isGateway: true), &compiler)
    for _ in 0..<12 { try state.put(objects.service(), &compiler) }
    var last: MeshSnapshot?
    for step in 0..<50 {
      var changes = ""
      for _ in 0...(objects.random.below(4) == 0 ? 2 : 0) { changes += try change(&state, &compiler, &objects) }
      if let host = last?.hostsAwaitingAddress.min(by: { $0.reversed().lexicographicallyPrecedes($1.reversed()) }),
        state.allocated[host] == nil, objects.random.below(3) == 0
      {
        let address = "240.240.0.\(step + 1)"
        state.allocated[host] = address
        compiler.use(allocated: [host: address])
        changes += "\(host) at \(address)"
      }
      let (snapshot, findings) = compiler.compile(revision: state.revision, registryVersion: 1)
      let expected = state.fullWithEarlierPorts(settings)
      let (lines, wanted) = (Rendering(snapshot).lines, Rendering(expected.snapshot).lines)
      if lines != wanted || Set(findings) != Set(expected.findings) {
        let other = lines.filter { !wanted.contains($0) } + ["but"] + wanted.filter { !lines.contains($0) }
        Issue.record("seed \(seed), step \(step): \(changes)\n\(other.joined(separator: "\n"))")
        return
      }
      if let last { checkChanges(from: last, to: snapshot) }
      call(snapshot, &objects.random)
      last = snapshot
    }
  }

  @Test func `a gateway compiles only the changed HTTPRoute, and all of them when their backend changes`() throws {
    let settings = try Fixture.settings()
    var compiler = SnapshotCompiler(settings: settings)
    var state = State()
    func object(_ kind: String, _ name: String, _ spec: String) -> String {
      "{apiVersion: gateway.networking.k8s.io/v1, kind: \(kind), metadata: {name: \(name)}, spec: {\(spec)}}"
    }
    func route(_ name: String, _ path: String) -> String {
      let rule = "{matches: [{path: {value: \(path)}}], backendRefs: [{name: web, port: 80}]}"
      return object("HTTPRoute", name, "parentRefs: [{name: door}], rules: [\(rule)]")
    }
    func queries(after text: String) throws -> Int {
      try state.put(text, &compiler)
      let snapshot = compiler.compile(revision: state.revision, registryVersion: 1).snapshot
      #expect(Rendering(snapshot).lines == Rendering(state.full(settings).snapshot).lines, "\(text)")
      return compiler.work.destinationQueries
    }
    let labels = GatewayDefinition.nodeDefault.publishedLabels
    state.put(try Fixture.workload(nil, namespace: "istio-system", labels: labels, isGateway: true), &compiler)
    try state.put(
      object("Gateway", "door", "gatewayClassName: istio, listeners: [{name: http, port: 8080, protocol: HTTP}]"), &compiler)
    for number in 0..<5 { try state.put(route("r\(number)", "/\(number)"), &compiler) }
    for port in [80, 81, 80] { _ = try queries(after: Fixture.object("Service", "web", spec: "ports: [{port: \(port)}]")) }
    #expect(try queries(after: route("r2", "/longer")) == 1)
    #expect(try queries(after: route("new", "/1")) == 1)
    #expect(try queries(after: Fixture.object("DestinationRule", "web", spec: "host: web")) >= 6)
  }

  @Test func `the clusters of a deleted Service go before its address does`() throws {
    let host = "db.default.svc.cluster.local"
    let service = Fixture.changeSet("{apiVersion: v1, kind: Service, metadata: {name: db}, spec: {ports: [{port: 5432}]}}")
      .objects
    var compiler = SnapshotCompiler(settings: try Fixture.settings())
    compiler.replace(workloads: [try Fixture.workload("client")])
    compiler.use(allocated: [host: "240.240.0.1"])
    for objects in [service, []] {
      compiler.replace(objects: objects.map { StoredObject($0, created: 1) })
      let clusters = compiler.compile(revision: 1, registryVersion: 1).snapshot.clusters
      #expect(clusters.count { $0.name == "outbound|5432||\(host)" } == objects.count)
    }
  }

  private static var drawnSeeds: [UInt64] {
    ProcessInfo.processInfo.environment["MESH_COMPILE_SEQUENCES"].flatMap { UInt64($0) }.map { Array(1...$0) }
      ?? sampled(1...UInt64(6)) + [36]
  }

  /// Returns what was changed.
  private func change(_ state: inout State, _ compiler: inout SnapshotCompiler, _ objects: inout DrawnObjects) throws -> String
  {
    let removes = objects.random.below(5) == 0
    if objects.random.below(6) == 0 {
      let keys = state.workloads.keys.sorted()
      guard removes, !keys.isEmpty else {
        let workload = try objects.workload()
        state.put(workload, &compiler)
        return workload.key
      }
      let key = objects.one(of: keys)
      state.workloads[key] = nil
      compiler.removeWorkload(key)
      return "without \(key)"
    }
    let keys = state.objects.keys.sorted()
    guard removes, !keys.isEmpty else {
      let text = objects.object()
      try state.put(text, &compiler)
      return text
    }
    let key = keys[Int(objects.random.below(UInt64(keys.count)))]
    state.objects[key] = nil
    state.revision += 1
    compiler.remove(key)
    return "without \(key)"
  }

  /// Some of what there is, as requests would.
  private func call(_ snapshot: MeshSnapshot, _ random: inout SeededGenerator) {
    for index in snapshot.clusters.indices where random.below(4) == 0 { _ = snapshot.clusters[index].endpoints }
    for table in snapshot.outbound + snapshot.gateways.map(\.table) {
      for host in table.ports.flatMap(\.virtualHosts) where random.below(4) == 0 { _ = host.compiled }
    }
  }

  /// What is not listed as changed is the same value at the same index.
  private func checkChanges(from old: MeshSnapshot, to new: MeshSnapshot) {
    guard let changes = new.changes else {
      Issue.record("no changes are told")
      return
    }
    #expect(changes.follows(old.changes))
    let listed = Set(changes.clusters)
    for index in new.clusters.indices where !listed.contains(index) {
      #expect(
        old.clusters.indices.contains(index)
          && Rendering.text(old.clusters.peek(index)) == Rendering.text(new.clusters.peek(index)))
    }
  }

  private func edit(_ state: inout State, _ compiler: inout SnapshotCompiler, _ random: inout SeededGenerator) throws {
    let index = random.below(6)
    let namespace = ["default", "other"][Int(random.below(2))]
    switch random.below(14) {
    case 0:
      let type = ["http", "tcp", "grpc"][Int(random.below(3))]
      try state.put(
        Fixture.object(
          "Service", "s\(index)", namespace: namespace,
          spec: "selector: {app: s\(index)}\nports: [{name: \(type), port: \(80 + random.below(2)), targetPort: 9080}]"),
        &compiler)
    case 1...2: try state.put(virtualService(index, namespace, &random), &compiler)
    case 3: try state.put(destinationRule(index, namespace, &random), &compiler)
    case 4:
      try state.put(
        Fixture.object(
          "Gateway", "g\(index % 2)", namespace: namespace,
          spec:
            "selector: {istio: ingressgateway}\nservers:\n- port: {number: \(8080 + index % 3), name: http, protocol: HTTP}\n  hosts: ['*']"
        ), &compiler)
    case 5:
      try state.put(
        Fixture.object(
          "ServiceEntry", "e\(index)", namespace: namespace,
          spec: """
            hosts: [e\(index).example.com]
            ports: [{number: 80, name: http, protocol: HTTP}]
            resolution: STATIC
            location: MESH_INTERNAL
            workloadSelector: {labels: {app: s\(index)}}
            """), &compiler)
    case 6:
      let keys = state.objects.keys.sorted()
      guard !keys.isEmpty else { return }
      let key = keys[Int(random.below(UInt64(keys.count)))]
      state.objects[key] = nil
      state.revision += 1
      compiler.remove(key)
      if key == MeshConfiguration.key { state.beganAnew = true }
    case 12:
      let label = random.below(2) == 0 ? "mesh: 'yes'" : "mesh: 'no'"
      try state.put("apiVersion: v1\nkind: Namespace\nmetadata: {name: \(namespace), labels: {\(label)}}\n", &compiler)
    case 13:
      let selectors = [
        "[]", "[{matchLabels: {mesh: 'yes'}}]", "[{matchExpressions: [{key: mesh, operator: NotIn, values: ['no']}]}]",
        "[{matchLabels: {kubernetes.io/metadata.name: default}}]",
      ][Int(random.below(4))]
      try state.put(
        "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: istio, namespace: istio-system}\ndata:\n  mesh: |\n    discoverySelectors: \(selectors)\n",
        &compiler)
    case 7:
      let keys = state.workloads.keys.sorted()
      guard !keys.isEmpty else { return }
      let key = keys[Int(random.below(UInt64(keys.count)))]
      state.workloads[key] = nil
      compiler.removeWorkload(key)
    default:
      let node = "n\(random.below(3) + 1)"
      var workload = try Fixture.workload(
        random.below(5) == 0 ? nil : "s\(index)", "v\(random.below(3))", node: node, namespace: namespace,
        port: 9080 + UInt16(random.below(8) == 0 ? 1 : 0), locality: "local/\(["a", "b"][Int(random.below(2))])/1")
      workload.health = random.below(3) == 0 ? .unhealthy : .healthy
      if random.below(20) == 0 { workload.serviceAccount = "no account" }
      state.put(workload, &compiler)
    }
  }

  private func virtualService(_ index: UInt64, _ namespace: String, _ random: inout SeededGenerator) -> String {
    let host = ["s\(index)", "e\(index).example.com", "*.example.com", "unknown.org"][Int(random.below(4))]
    let gateways = ["[mesh]", "[default/g0]", "[mesh, default/g1]"][Int(random.below(3))]
    let source = random.below(3) == 0 ? "\n  - sourceLabels: {app: s0}" : "\n  - uri: {prefix: /a\(random.below(3))}"
    return Fixture.object(
      "VirtualService", "v\(random.below(4))", namespace: namespace,
      spec: """
        hosts: ['\(host)']
        gateways: \(gateways)
        http:
        - match:\(source)
          route:
          - destination: {host: s\(random.below(6)), subset: v\(random.below(3))}
        - route:
          - destination: {host: s\(random.below(6)).default.svc.cluster.local}
        """)
  }

  private func destinationRule(_ index: UInt64, _ namespace: String, _ random: inout SeededGenerator) -> String {
    let host = ["s\(index)", "*.default.svc.cluster.local", "e\(index).example.com"][Int(random.below(3))]
    let selector = random.below(4) == 0 ? "workloadSelector: {matchLabels: {app: s0}}" : "exportTo: ['*']"
    return Fixture.object(
      "DestinationRule", "d\(random.below(4))", namespace: namespace,
      spec: """
        host: '\(host)'
        \(selector)
        trafficPolicy:
          outlierDetection: {consecutive5xxErrors: \(random.below(5) + 1)}
        subsets:
        - {name: v\(random.below(3)), labels: {version: v\(random.below(3))}}
        """)
  }
}
