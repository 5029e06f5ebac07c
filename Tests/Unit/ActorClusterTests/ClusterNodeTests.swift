import ActorCluster
import Distributed
import FoundationEssentials
import Networking
import TestSupport
import Testing
import Transport

@Suite struct ClusterNodeTests {
  enum Refusal: Error, Codable, Equatable { case tooHeavy(grams: Int) }
  struct Unlisted: Error, Codable { var password = "secret" }

  distributed actor Shelf: MeshActor {
    static let name = "shelf"
    static let targets = [
      MeshTarget("label()") { (shelf: Shelf) in try await shelf.label() },
      MeshTarget("echo(_:)") { (shelf: Shelf, data: [Data]) in try await shelf.echo(data) },
      MeshTarget("put(_:)") { (shelf: Shelf, grams: Int) in try await shelf.put(grams) },
    ]
    static let errorTypes: [any (Error & Codable).Type] = [Refusal.self]

    init(actorSystem: SocketActorSystem) { self.actorSystem = actorSystem }

    init(failingIn actorSystem: SocketActorSystem) throws {
      self.actorSystem = actorSystem
      throw Unlisted()
    }

    distributed func label() -> String { id.description }
    distributed func echo(_ data: [Data]) -> [Data] { data }
    distributed func put(_ grams: Int) throws -> Int { throw grams > 0 ? Refusal.tooHeavy(grams: grams) : Unlisted() }
  }

  private static let secret = "sixteen bytes or more"

  private func node(_ name: String, port: UInt16 = closedPort(), secret: String = secret) async throws -> ClusterNode {
    try await ClusterNode(name: name, address: "127.0.0.1:\(port)", secret: secret)
  }

  /// Runs `body` with two nodes that were told only of their seed.
  private func withCluster(_ body: (_ b: ClusterNode, _ c: ClusterNode) async throws -> Void) async throws {
    let nodes = try await [node("a"), node("b"), node("c")]
    try await RemoteCall.with(timeout: testTimeout) {
      for node in nodes { try await node.join(nodes[0].address) }
      try await body(nodes[1], nodes[2])
    }
    for node in nodes { await node.stop() }
  }

  private func code(_ body: () async throws -> some Any) async -> MeshError.Code? {
    await #expect(throws: MeshError.self) { _ = try await body() }?.code
  }

  // MARK: Members

  @Test func `a seed that has left is found again`() async throws {
    let port = closedPort()
    let (seed, other) = try await (node("a", port: port), node("b"))
    try await RemoteCall.with(timeout: testTimeout) { try await other.join(seed.address) }
    #expect(await code { try await other.join("127.0.0.1:99999") } == .invalid)
    await seed.stop()
    _ = await other.memberUpdates().first { @Sendable in [.left, .dead].contains($0[0].state) }
    let returned = try await node("a", port: port)
    let members = await returned.memberUpdates().first { @Sendable in $0.count == 2 }
    #expect(members?.map(\.name) == ["a", "b"])
    for node in [returned, other] { await node.stop() }
  }

  @Test func `joining returns with the members of the seed`() async throws {
    try await withCluster { b, c throws in
      let members = await c.members
      #expect(members.map(\.name) == ["a", "b", "c"])
      #expect(members.contains { $0.address == b.address })
    }
  }

  @Test func `two clusters merge by one join`() async throws {
    try await withCluster { b, c throws in
      let d = try await node("d")
      let e = try await node("e")
      try await e.join(d.address)
      try await d.join(b.address)
      for node in [c, e] { try await eventually("five members") { await node.members.count { $0.state == .alive } == 5 } }
      for node in [d, e] { await node.stop() }
    }
  }

  @Test func `a node that stops has left, and its watches and streams end`() async throws {
    try await withCluster { b, c throws in
      let shelf = Shelf(actorSystem: c.system)
      defer { withExtendedLifetime(shelf) {} }
      let (reasons, watcher) = AsyncStream.makeStream(of: Termination.self)
      _ = try await b.system.watch(b.find(Shelf.self, on: "c").id) { watcher.yield($0) }
      let updates = await c.memberUpdates()
      await c.stop()
      try await eventually("c to have left") { await b.members.last?.state == .left }
      #expect(await reasons.first { _ in true } == .nodeGone)
      for stream in [updates, await c.memberUpdates()] {
        let states = await stream.reduce(into: []) { $0.append($1.last?.state) }
        #expect(states == [.left])
      }
      #expect(await code { try await c.join(b.address) } == .unavailable)
    }
  }

  @Test func `a failed join says why`() async throws {
    try await withCluster { b, _ throws in
      let stranger = try await node("d", secret: "another secret, as long")
      let twin = try await node("b")
      #expect(await code { try await stranger.join(b.address) } == .unauthorized)
      #expect(await code { try await twin.join(b.address) } == .invalid)
      #expect(await code { try await twin.join("localhost") } == .invalid)
      let absent = await RemoteCall.with(timeout: .zero) { await code { try await twin.join("127.0.0.1:\(closedPort())") } }
      #expect(absent == .nodeUnreachable)
      for node in [stranger, twin] { await node.stop() }
    }
  }

  @Test func `a node that fails to start, or stops, frees its port`() async throws {
    let port = closedPort()
    #expect(await code { try await ClusterNode(name: "a", address: "0.0.0.0:\(port)", secret: Self.secret) } == .invalid)
    let socket = try DatagramSocket(boundTo: .ip(.loopback, port: port))
    await #expect(throws: SystemError.self) { try await node("a", port: port) }
    _ = consume socket
    let first = try await node("a", port: port)
    await first.stop()
    try await node("a", port: port).stop()
    await first.stop()
  }

  @Test func `a node with fixed peers calls a member by host name, and does not become one`() async throws {
    try await withCluster { b, _ throws in
      let shelf = Shelf(actorSystem: b.system)
      let peers = ["b": b.address.replacing("127.0.0.1", with: "localhost")]
      let client = try ActorNode(name: "client", address: "127.0.0.1:0", peers: peers, secret: Self.secret)
      #expect(try await client.find(Shelf.self, on: "b").label() == shelf.id.description)
      #expect(await !b.members.map(\.name).contains("client"))
      await client.stop()
    }
  }

  // MARK: Names

  @Test func `actors of one type that start together get different names`() async throws {
    try await withCluster { b, c throws in
      var shelves: [Shelf] = []
      for task in (0..<20).map({ _ in Task { Shelf(actorSystem: c.system) } }) { shelves.append(await task.value) }
      #expect(try await b.find(Shelf.self, on: "c").label() == "shelf@c")
      for shelf in shelves { #expect(try await Shelf.resolve(id: shelf.id, using: b.system).label() == shelf.id.description) }
      #expect(Set(shelves.map(\.id)).count == 20)
    }
  }

  @Test func `an instance name is taken only while its actor lives`() async throws {
    try await withCluster { b, _ throws in
      func make(_ name: String) async throws -> Shelf { try await b.system.makeActor(named: name) { Shelf(actorSystem: $0) } }
      await #expect(throws: Unlisted.self) { try await b.system.makeActor(named: "top") { try Shelf(failingIn: $0) } }
      await #expect(throws: Unlisted.self) { try await b.system.makeActor(named: "top") { _ -> Shelf in throw Unlisted() } }
      for _ in 1...2 {
        let shelf = try await make("top")
        #expect(await code { try await make("top") } == .conflict)
        #expect(try await b.find(Shelf.self, named: "top", on: "b") === shelf)
      }
      #expect(await code { try await make(String(repeating: "x", count: CallLimits.actorNameBytesMax)) } == .invalid)
    }
  }

  @Test func `a link reaches more actors than it has route numbers`() async throws {
    try await withCluster { b, c throws in
      var shelves: [Shelf] = []
      for number in 0..<CallLimits.routesMax + 200 {
        shelves.append(try await c.system.makeActor(named: "\(number)") { Shelf(actorSystem: $0) })
      }
      let calls = shelves.indices.map { number in
        Task { try await eventually("an answer") { try await b.find(Shelf.self, named: "\(number)", on: "c").label() } }
      }
      for (call, shelf) in zip(calls, shelves) { #expect(try await call.value == shelf.id.description) }
    }
  }

  // MARK: Values

  @Test func `only a listed error arrives as itself`() async throws {
    try await withCluster { b, c throws in
      let shelf = Shelf(actorSystem: c.system)
      defer { withExtendedLifetime(shelf) {} }
      let remote = try await b.find(Shelf.self, on: "c")
      await #expect(throws: Refusal.tooHeavy(grams: 7)) { try await remote.put(7) }
      await #expect(throws: MeshError(.internal, "Unlisted")) { try await remote.put(0) }
    }
  }

  @Test(arguments: [[0, 300], [1 << 20], [1_000, 3 << 20, 1_000]]) func `data travels both ways`(sizes: [Int]) async throws {
    let data = sizes.map { Data((0..<$0).map { UInt8(truncatingIfNeeded: $0) }) }
    try await withCluster { b, c throws in
      let shelf = Shelf(actorSystem: c.system)
      defer { withExtendedLifetime(shelf) {} }
      let echo = try await b.find(Shelf.self, on: "c").echo(data)
      #expect(echo == data)
    }
  }
}
