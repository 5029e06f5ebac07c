import Border
import Cluster
import Consensus
import HTTPClient
import Inspection
import Membership
import Networking
import Primitives
import Problems
import Sites
import SnapshotModel
import Synchronization
import Testing

@testable import ACMEControl
@testable import AddressControl
@testable import FeatureSupport
@testable import LoginControl
@testable import MeshActors
@testable import MeshObjects
@testable import Proxy
@testable import ReleaseControl
@testable import SiteControl
@testable import TrialControl
@testable import Trials

/// A controller on a fake cluster, with work that takes it a known number of writes.
private struct Scene {
  let component: any NodeComponent
  /// Gives it the work.
  let begin: () throws -> Void
  let isDone: () -> Bool
  var writes = 1
  /// Takes away its right to write, and returns the way to give it back.
  var depose: (() async -> () -> Void)?
}

enum Controlled: CaseIterable {
  case releases, trials, certificates, logins, sites

  private static let allowlist = EgressAllowlist(confinement: { HostConfinement() }, nodes: { AddressRule.Nodes() })

  fileprivate func scene(on cluster: FakeCluster) throws -> Scene {
    switch self {
    case .releases: Self.orphanedRelease(cluster)
    case .trials: Self.overtakenTrial(cluster)
    case .certificates: try Self.newIssuer(cluster)
    case .logins: try Self.outdatedKey(cluster)
    case .sites: try Self.newAuthorities(cluster)
    }
  }

  private static func orphanedRelease(_ cluster: FakeCluster) -> Scene {
    let record = ReleaseRecord(
      service: ObjectKey(kind: .service, namespace: "default", name: "web"),
      release: Release(canary: "web", selector: ["app": "web"]))
    var change = AuxiliaryChange()
    change.puts = [record.put]
    return Scene(
      component: ReleaseController(
        cluster: cluster, local: LocalReleases(), refreshSnapshot: {}, collectCounts: {}, errors: { [] }, report: { _, _ in }),
      begin: { try cluster.store(change) }, isDone: { ReleaseRecord.all(in: cluster.view.control).isEmpty })
  }

  private static func overtakenTrial(_ cluster: FakeCluster) -> Scene {
    Scene(
      component: TrialController(cluster: cluster, errors: { [] }, report: { _, _ in }),
      begin: {
        let key = RecordKey(ObjectKey(kind: .configMap, namespace: "default", name: "a"))
        let trial = Trial(
          number: 1, seconds: 60, on: TrialSelection(lives: [cluster.local.name: 1], baseline: [:]), scope: TrialScope([]),
          objects: [Trial.Object(ObjectPut(key: key, bytes: [1]), over: cluster.view.control)])
        var change = TrialRecords(cluster.view.control).begin(trial, by: "test", at: 1)
        change.preconditions = [:]
        try cluster.apply("{apiVersion: v1, kind: ConfigMap, metadata: {name: a}}")
        try cluster.store(change)
      }, isDone: { TrialRecords(cluster.view.control).statuses.last?.phase == .dropped })
  }

  /// It writes the account's key, and then that the authority cannot be reached.
  private static func newIssuer(_ cluster: FakeCluster) throws -> Scene {
    let loop = try EventLoop(name: "test")
    try loop.start()
    let node = OrderingNode(
      cluster: cluster, loop: loop, lookUp: { $1([]) }, http: HTTPClient(loop: loop) { $1([]) }, allowlist: allowlist,
      hooks: [:],
      tell: { _ in })
    let issuer = """
      {apiVersion: cert-manager.io/v1, kind: ClusterIssuer, metadata: {name: a},
       spec: {acme: {server: 'https://acme.invalid/dir', privateKeySecretRef: {name: key}, solvers: [{http01: {ingress: {}}}]}}}
      """
    return Scene(
      component: CertificateController(on: node), begin: { try cluster.apply(issuer) },
      isDone: { !cluster.view.control.auxiliary.mesh[CertificateRecords.accounts].isEmpty }, writes: 2)
  }

  /// A node that knew the key of the cookies was forgotten.
  private static func outdatedKey(_ cluster: FakeCluster) throws -> Scene {
    let (served, loop) = (ServedLogins(), try EventLoop(name: "test"))
    let old = try #require(CookieKey.successor(of: nil, members: ["gone"], cluster.secrets))
    let controller = LoginController(
      cluster: cluster, served: served, desk: SharedLoginState(), client: HTTPClient(loop: loop) { $1([]) },
      allowlist: allowlist,
      allowedHosts: [], directory: "/nonexistent", warn: { _ in })
    var change = AuxiliaryChange()
    change.puts = [ObjectPut(key: CookieKey.recordKey, bytes: old.bytes)]
    return Scene(
      component: controller,
      begin: {
        try cluster.store(change)
        served.use([], local: [], cluster.view.control)
      }, isDone: { CookieKey(in: cluster.view.control) != old })
  }

  /// A border has no role. It loses its right to write when another process replaces it.
  private static func newAuthorities(_ cluster: FakeCluster) throws -> Scene {
    let name = try DNSLabel("east")
    var record = SiteRecord(name: name, relation: .peer, trustDomain: "east.example")
    record.sealedKey = cluster.secrets.seal([UInt8](repeating: 1, count: 32))
    var seen = BorderObservation.Site()
    seen.news = SiteAdvertisement()
    seen.news?.trust.version = 7
    let writers = [0, 1].map { _ in SiteRecordWriter(cluster: cluster, written: {}, tell: { _ in }) }
    let inCharge = Counter()
    func observe() {
      for writer in writers[...inCharge.value] {
        writer.observation.withLock { [seen] in $0.sites[name] = seen }
        writer.wake()
      }
    }
    return Scene(
      component: BackgroundJob { _ = await askAll(writers) { await $0.run() } },
      begin: {
        try cluster.store(SiteRecords(cluster.view.control).writing(record))
        observe()
      }, isDone: { SiteRecords(cluster.view.control).trust[name]?.version == 7 },
      depose: {
        await writers[0].freeze()
        return {
          inCharge.increase()
          observe()
        }
      })
  }
}

final class Counter: Sendable {
  private let stored = Atomic(0)
  var value: Int { stored.load(ordering: .relaxed) }
  @discardableResult func increase() -> Int { stored.add(1, ordering: .relaxed).newValue }
}

@Suite struct ControllerTests {
  @Test(arguments: Controlled.allCases, FakeCluster.Fault.allCases)
  func `work is done once after a refused write or a lost reply`(controlled: Controlled, fault: FakeCluster.Fault) async throws
  {
    let cluster = try FakeCluster()
    let scene = try controlled.scene(on: cluster)
    cluster.failNext(fault)
    try await running(scene.component) {
      try scene.begin()
      try await eventually("the work is done") { scene.isDone() && cluster.written >= scene.writes }
    }
    #expect(cluster.written == scene.writes)
    if fault == .refusal { #expect(cluster.submitted > scene.writes) }
  }

  @Test(arguments: Controlled.allCases)
  func `nothing is written without the role, and its next holder does the work`(controlled: Controlled) async throws {
    let cluster = try FakeCluster()
    let scene = try controlled.scene(on: cluster)
    try await running(scene.component) {
      cluster.hold([])
      let restore = await scene.depose?()
      try scene.begin()
      // A controller that wrote would mostly have done so by now. A slow machine only makes the test see less.
      for _ in 0..<1_000 { await Task.yield() }
      #expect(cluster.submitted == 0 && !scene.isDone())
      cluster.hold(Role.allCases)
      restore?()
      try await eventually("the work is done") { scene.isDone() && cluster.written >= scene.writes }
    }
    #expect(cluster.written == scene.writes)
  }

  /// It writes only its own entry, and has no role. An entry that was written without a reply cannot be told from a refused one.
  @Test func `the controller of addresses writes its entry again after a failure, and gives up its place when it leaves`()
    async throws
  {
    let (cluster, addresses, loop, attempts) = (try FakeCluster(), GatewayVIPs(), try EventLoop(name: "test"), Counter())
    try loop.start()
    defer { loop.stop() }
    let (entries, sink) = AsyncStream.makeStream(of: [VIPClaim].self)
    let surroundings = VIPController.Surroundings(
      hook: nil, reasonNotReady: { nil },
      publish: { vipClaims in
        guard attempts.increase() > 1 else { return false }
        sink.yield(vipClaims)
        return true
      }, askWorkers: { $0() }, tell: { _ in }, acquired: { _, _, _ in })
    let controller = VIPController(cluster: cluster, addresses: addresses, loop: loop, in: surroundings)
    // No interface has a subnet for this address, so the host is left as it is.
    let address = try #require(IPAddress("203.0.113.77"))
    let listener = ProxyListener(.gateway(port: 80), on: .ip(address, port: 80))
    try cluster.apply(
      """
      {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: a, namespace: metallb-system},
       spec: {addresses: [\(address)/32]}}
      ---
      {apiVersion: gateway.networking.k8s.io/v1, kind: Gateway, metadata: {name: a},
       spec: {gatewayClassName: istio, addresses: [{value: \(address)}], listeners: [{name: a, port: 80, protocol: HTTP}]}}
      """)
    var decoded = DecodedObjects()
    let objects = decoded.objects(of: cluster.view.control, secrets: cluster.secrets)
    let topology = GatewayAPI.Topology(objects: objects, services: ChunkedArray(), domain: "cluster.local")
    await running(controller) {
      addresses.use(
        topology.gatewayVIPs, servedBy: [ListenerStatus(listener: listener, address: listener.address)], of: nil)
      var published = entries.makeAsyncIterator()
      let first = await published.next()
      #expect(first?.map(\.phase) == [.unable] && attempts.value > 1)
      #expect(await controller.problems().contains { $0.code == .movingAddress && $0.severity == .error })
      await controller.stop(.leaving)
      #expect(await published.next() != first)
      await controller.stop(.drained)
    }
  }
}
