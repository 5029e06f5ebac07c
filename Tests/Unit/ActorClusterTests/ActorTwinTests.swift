import ActorCluster
import Distributed
import Primitives
import Synchronization
import TestSupport
import Testing
import Transport

@Resolvable protocol Labelled: DistributedActor where ActorSystem == SocketActorSystem {
  distributed func label() -> Int
}

struct Overdrawn: Error, Codable { var by: Int }

distributed actor Account: Labelled {
  typealias ActorSystem = SocketActorSystem
  private let number: Int
  private var balance = 0

  init(number: Int, actorSystem: SocketActorSystem) {
    self.actorSystem = actorSystem
    self.number = number
  }

  distributed func label() -> Int { number }
  distributed func tag<Value: Codable & Sendable>(_ value: Value) -> [Int: Value] { [number: value] }

  distributed func add(_ amount: Int) throws -> Int {
    guard balance + amount >= 0 else { throw Overdrawn(by: -balance - amount) }
    balance += amount
    return balance
  }

  /// Passes the call along the route, which may lead back to this actor.
  distributed func visit(_ route: [Account]) async -> [Int?] {
    guard let next = route.first else { return [number] }
    return [number] + ((try? await next.visit(Array(route.dropFirst()))) ?? [nil])
  }
}

/// Owns the accounts of one node.
distributed actor Bank {
  typealias ActorSystem = SocketActorSystem
  private var accounts: [Int: Account] = [:]

  /// Even accounts compete for the well-known name, and odd ones for an instance name.
  distributed func open(_ number: Int) async -> MeshActorID {
    let named = try? await actorSystem.makeActor(named: "odd") { system in
      guard number % 2 == 1 else { throw CancellationError() }
      return Account(number: number, actorSystem: system)
    }
    let account = named ?? Account(number: number, actorSystem: actorSystem)
    accounts[number] = account
    return account.id
  }

  distributed func close(_ number: Int) { accounts[number] = nil }
}

/// Plays a seeded program from the first of its nodes, and notes what it observes.
private final class Program {
  private let nodes: [ClusterNode]
  private let banks: [Bank]
  private var generator: SeededGenerator
  /// By number. A reference to a local actor would keep it alive.
  private var accounts: [(id: MeshActorID, bank: Int)] = []
  private var closed: Set<Int> = []
  private var watched: Set<Int> = []
  private let ends = Ends()
  private var system: SocketActorSystem { nodes[0].system }

  private final class Ends: Sendable {
    let all = Mutex<[Int: [Termination]]>([:])
  }

  init(seed: UInt64, nodes: [ClusterNode]) async throws {
    generator = SeededGenerator(seed: seed)
    self.nodes = nodes
    banks = nodes.map { Bank(actorSystem: $0.system) }
  }

  private func draw(_ count: Int) -> Int { Int.random(in: 0..<count, using: &generator) }

  private func bank(_ index: Int) throws -> Bank { try Bank.resolve(id: banks[index % banks.count].id, using: system) }
  private func account(_ number: Int) throws -> Account { try Account.resolve(id: accounts[number].id, using: system) }

  func step() async throws -> String {
    let kind = accounts.isEmpty ? 0 : draw(8)
    let number = draw(max(1, accounts.count))
    switch kind {
    case 0, 1:
      let index = draw(3)
      accounts.append((try await bank(index).open(accounts.count), index))
      return "opened"
    case 2: return try await close(number)
    case 3:
      let amount = draw(20) - 8
      return await outcome { try await account(number).add(amount) }
    case 4: return await outcome { try await account(number).tag(["\(number)"]) }
    case 5: return await outcome { try await $Labelled.resolve(id: accounts[number].id, using: system).label() }
    case 6:
      let route = (0..<draw(5)).map { _ in draw(accounts.count) }.filter { !closed.contains($0) }
      return await outcome { try await account(number).visit(route.map(account)) }
    default: return try await watch(number)
    }
  }

  private func outcome(_ call: () async throws -> some Any) async -> String {
    do { return "\(try await call())" } catch { return (error as? MeshError).map { "\($0.code)" } ?? "\(error)" }
  }

  private func close(_ number: Int) async throws -> String {
    let (id, index) = accounts[number]
    try await bank(index).close(number)
    closed.insert(number)
    // The task of an answered call may hold the actor for a moment.
    let home = nodes[index % nodes.count].system
    try await eventually("the account to end") {
      await (try? Account.resolve(id: id, using: home))?.whenLocal { _ in true } == nil
    }
    return watched.contains(number) ? try await end(of: number) : "closed"
  }

  private func watch(_ number: Int) async throws -> String {
    guard watched.insert(number).inserted else { return "watched already" }
    _ = try system.watch(accounts[number].id) { [ends] reason in ends.all.withLock { $0[number, default: []].append(reason) } }
    // The reply to a call follows the confirmation of the watch.
    return closed.contains(number) ? try await end(of: number) : "\(try await account(number).label())"
  }

  private func end(of number: Int) async throws -> String {
    "\(try await eventually("the end of \(number) to be told") { ends.all.withLock { $0[number] } })"
  }
}

@Suite(.timeLimit(.minutes(10))) struct ActorTwinTests {
  private func start(_ name: String, port: UInt16 = closedPort(), seed: ClusterNode?) async throws -> ClusterNode {
    let node = try await ClusterNode(name: name, address: "127.0.0.1:\(port)", secret: "sixteen bytes or more")
    try await node.join(seed?.address ?? node.address)
    return node
  }

  private func cluster(of count: Int) async throws -> [ClusterNode] {
    var nodes: [ClusterNode] = []
    for number in 0..<count { nodes.append(try await start("n\(number)", seed: nodes.first)) }
    for node in nodes { try await eventually("all members") { await node.members.count == count } }
    return nodes
  }

  private func history(seed: UInt64, nodes count: Int) async throws -> [String] {
    let nodes = try await cluster(of: count)
    let program = try await Program(seed: seed, nodes: nodes)
    var history: [String] = []
    for _ in 0..<150 { history.append(try await program.step()) }
    for node in nodes { await node.stop() }
    return history
  }

  @Test(arguments: UInt64(1)...6) func `a program has the same results within one node and across three`(seed: UInt64)
    async throws
  {
    try await RemoteCall.with(timeout: testTimeout) {
      let (within, across) = try await (history(seed: seed, nodes: 1), history(seed: seed, nodes: 3))
      #expect(within == across)
      #expect(within.contains("unknownActor") && within.contains { $0.hasPrefix("Overdrawn") })
    }
  }

  @Test(arguments: UInt64(1)...3) func `no call reaches another actor than its own while nodes restart`(seed: UInt64)
    async throws
  {
    try await RemoteCall.with(timeout: testTimeout) {
      var generator = SeededGenerator(seed: seed)
      var nodes = try await cluster(of: 3)
      var banks = nodes.map { Bank(actorSystem: $0.system) }
      var accounts: [Account] = []
      for round in 0..<6 {
        let index = Int.random(in: 1...2, using: &generator)
        let bank = try await nodes[0].find(Bank.self, on: "n\(index)")
        for _ in 0..<2 { accounts.append(try await Account.resolve(id: bank.open(accounts.count), using: nodes[0].system)) }
        for (number, account) in accounts.enumerated() {
          let label = try? await account.label()
          #expect(label == number || (label == nil && number < round * 2))
        }
        guard Bool.random(using: &generator) || round == 0 else { continue }
        let port = try #require(UInt16(nodes[index].address.split(separator: ":")[1]))
        await nodes[index].stop()
        nodes[index] = try await start("n\(index)", port: port, seed: nodes[0])
        banks[index] = Bank(actorSystem: nodes[index].system)
      }
      for node in nodes { await node.stop() }
    }
  }

  @Test func `a restarted node is another member, and its new actors can be watched at once`() async throws {
    try await RemoteCall.with(timeout: testTimeout) {
      let port = closedPort()
      let seed = try await start("a", seed: nil)
      var lives: Set<ClusterNode.Member> = []
      for count in 1...3 {
        let node = try await start("b", port: port, seed: seed)
        let account = Account(number: count, actorSystem: node.system)
        let (reasons, watcher) = AsyncStream.makeStream(of: Termination.self)
        _ = try seed.system.watch(account.id) { watcher.yield($0) }
        try await eventually("the watch to be served") { node.system.statistics.watchesServed == 1 }
        let member = try await eventually("b to be alive") { await seed.members.first { $0.name == "b" && $0.state == .alive } }
        #expect(lives.insert(member).inserted)
        #expect(try await account.label() == count)
        await node.stop()
        #expect(await reasons.first { _ in true } == .nodeGone)
      }
      await seed.stop()
    }
  }
}
