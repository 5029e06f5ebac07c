import Distributed
import Networking
import Primitives
import TestSupport
import Testing

@testable import Transport

distributed actor Porter: LinkActor {
  static let name = "porter"
  static let targets = [
    MeshTarget("isOnLoop()", order: .concurrent) { (porter: Porter) in try await porter.isOnLoop() },
    MeshTarget("count()") { (porter: Porter) in try await porter.count() },
    MeshTarget("hold()") { (porter: Porter) in try await porter.hold() },
  ]

  private let loop: EventLoop
  private var total = 0
  private var holders = 0

  init(_ node: ActorNode) {
    actorSystem = node.system
    loop = node.network.loop
  }

  distributed func isOnLoop() -> Bool { loop.isOnLoop }
  distributed func isHeld() -> Bool { holders > 0 }

  /// Loses counts if calls overlap.
  distributed func count() async -> Int {
    let before = total
    await Task.yield()
    total = before + 1
    return total
  }

  /// Keeps the executor busy until the call is cancelled, which a starved loop would never hear of.
  distributed func hold() async {
    holders += 1
    while !Task.isCancelled { await Task.yield() }
    holders -= 1
  }
}

@Suite(.timeLimit(.minutes(5))) struct LinkActorTests {
  private let server: ActorNode
  private let client: ActorNode
  private let local: Porter
  private let remote: Porter

  init() async throws {
    let secret = "sixteen bytes or more"
    server = try ActorNode(name: "server", address: "127.0.0.1:0", secret: secret)
    let client = try ActorNode(name: "client", address: "127.0.0.1:0", peers: ["server": server.address], secret: secret)
    self.client = client
    local = Porter(server)
    remote = try await RemoteCall.with(timeout: testTimeout) { try await client.find(Porter.self, on: "server") }
  }

  private func stop() async {
    await client.stop()
    await server.stop()
  }

  private func onClientLoop<Value: Sendable>(
    timeout: Duration = testTimeout, _ call: @escaping @Sendable () async throws -> Value
  ) -> Task<Value, any Error> {
    Task(executorPreference: client.system.linkExecutor) { try await RemoteCall.with(timeout: timeout) { try await call() } }
  }

  private func failure(of call: Task<Void, any Error>) async -> MeshError.Code? {
    await #expect(throws: MeshError.self) { try await call.value }?.code
  }

  @Test func `only those who ask run on the loop`() async throws {
    #expect(try await onClientLoop { try await remote.isOnLoop() }.value)
    #expect(try await onClientLoop { client.network.loop.isOnLoop }.value)
    #expect(try await local.isOnLoop())
    #expect(!server.network.loop.isOnLoop)
    let (registry, library) = (ActorRegistry(), Library(actorSystem: server.system))
    registry.insert(local, on: server.system.linkExecutor)
    registry.insert(library, on: server.system.linkExecutor)
    #expect([local.id, library.id].map { registry.recipient($0.name, life: nil)?.mailbox.executor != nil } == [true, false])
    await stop()
  }

  @Test func `calls run one after the other, in order`() async throws {
    let calls = (1...1_000).map { _ in onClientLoop { try await remote.count() } }
    var totals = [Int]()
    for call in calls { totals.append(try await call.value) }
    #expect(totals == Array(1...1_000))
    await stop()
  }

  @Test func `a busy call is cancelled, and one behind it times out`() async throws {
    let held = onClientLoop { try await remote.hold() }
    try await eventually("the call to run") { try await local.isHeld() }
    #expect(await failure(of: onClientLoop(timeout: .milliseconds(20)) { _ = try await remote.isOnLoop() }) == .timeout)
    held.cancel()
    #expect(await failure(of: held) == .cancelled)
    #expect(try await onClientLoop { try await remote.count() }.value == 1)
    await stop()
  }

  @Test func `actors and tasks go on after the loop has stopped`() async throws {
    let held = Task { try await local.hold() }
    try await eventually("the call to run") { try await local.isHeld() }
    await stop()
    held.cancel()
    try await held.value
    #expect(try await !local.isOnLoop())
    #expect(await failure(of: onClientLoop { try await remote.hold() }) == .nodeUnreachable)
  }

  @Test func `a task on the loop may stop its node`() async throws {
    try await onClientLoop { await stop() }.value
  }
}
