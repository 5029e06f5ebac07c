import Border
import Glibc
import Networking
import Primitives
import Sites
import SnapshotModel
import Synchronization
import TestSupport
import Testing

/// Two real borders on loopback. East listens and exports a port; west dials and calls.
@Suite("A border that leaves") struct LeavingBorderTests {
  private final class Pair: Sendable {
    private final class Seen: Sendable { let status = Mutex(LinkStatus()) }

    let east: BorderRuntime
    let west: BorderRuntime
    /// The mesh port of west's second border, which takes no stream.
    let otherBorder = Origin { _, _ in }
    private let meshPort = Origin { _, wire in
      wire.send("open")
      _ = wire.receiveAll()
    }
    private let route: SiteRoute
    private let seenByWest = Seen()

    init() async throws {
      ProcessSettings.ignoreBrokenPipe()
      let (authority, key, node) = (try MeshHopTests.Authority("n1"), secureRandom(count: 32), TestMesh.label("n1"))
      let (identity, trust) = (
        try TLSIdentity(chain: [authority.signer.certificate], key: authority.signer.key), try MeshHopTests.bundle(authority)
      )
      let host = "127." + (0..<3).map { _ in "\(Int.random(in: 1...254))" }.joined(separator: ".")
      func plan(_ site: String, peer: String, at address: BorderAddress?) -> BorderPlan {
        var record = SiteRecord(name: TestMesh.label(peer), relation: .peer, trustDomain: peer)
        (record.sealedKey, record.addresses) = (key, [address].compactMap(\.self))
        var plan = BorderPlan(site: TestMesh.label(site), trustDomain: site, node: node, identity: identity, trust: trust)
        (plan.isBorder, plan.peers) = (true, [record.name: BorderPlan.Peer(record, key: key, secret: nil)])
        return plan
      }
      var listening = plan("east", peer: "west", at: nil)
      listening.listenAddresses = [try #require(SocketAddress(endpoint: host, port: 15443))]
      listening.nodes = [node: .ip(.loopback, port: meshPort.port)]
      let workload = ExportedService.Workload(
        name: "web", node: node, serviceAccount: "web", labels: [:], locality: "", weight: 1, health: .healthy, ports: [80])
      let ports = [Service.Port(number: 80, name: "http", protocol: .http)]
      _ = listening.news.export(
        [ExportedService(namespace: "default", name: "web", ports: ports, workloads: [workload])], within: .site)
      var dialling = plan("west", peer: "east", at: BorderAddress("\(host):15443"))
      dialling.nodes = [TestMesh.label("n2"): .ip(.loopback, port: otherBorder.port)]
      route = try #require(listening.news.routes(into: listening.site).first)
      east = try BorderRuntime(listening, in: .init(lookUp: { $1([]) }, wallMilliseconds: { 0 }, observed: { _ in }))
      west = try BorderRuntime(
        dialling,
        in: .init(lookUp: { $1([]) }, wallMilliseconds: { 0 }) { [seenByWest] seen in
          seenByWest.status.withLock { $0 = seen.sites.values.first?.status ?? LinkStatus() }
        })
      try await eventually("a link") { seenByWest.status.withLock(\.isConnected) }
    }

    func leaveEast() async throws {
      east.leave()
      try await eventually("west has heard") { seenByWest.status.withLock { $0.isConnected && $0.paths == 0 } }
    }

    /// Nil where the stream is refused.
    func call() async throws -> Wire? {
      let (near, far) = try Socket.pair()
      _ = fcntl(near, F_SETFL, 0)
      let wire = Wire(near)
      west.carry(far, to: route, via: [TestMesh.label("n2")])
      return await blocking { wire.receive(until: "open") } == "open" ? wire : nil
    }

    deinit { for border in [east, west] { border.leave() } }
  }

  @Test(arguments: [false, true])
  func `it carries streams until its last has ended, and then none that its end would cut off`(isCaller: Bool) async throws {
    let pair = try await Pair()
    let border = isCaller ? pair.west : pair.east
    let first = try #require(await pair.call())
    border.leave()
    #expect(await border.closeIfIdle() == 1)
    let second = try #require(await pair.call())
    for wire in [first, second] { wire.closeNow() }
    try await eventually("no stream is left") { await border.closeIfIdle() == 0 }
    #expect(try await pair.call() == nil)
  }

  @Test func `a link to it comes after the other borders of the caller's site`() async throws {
    let pair = try await Pair()
    #expect(try await pair.call() != nil)
    #expect(pair.otherBorder.connections == 0)
    try await pair.leaveEast()
    #expect(try await pair.call() != nil)
    #expect(pair.otherBorder.connections == 1)
  }
}
