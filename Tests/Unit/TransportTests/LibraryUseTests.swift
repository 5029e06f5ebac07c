import Distributed
import Primitives
import TestSupport
import Testing

@testable import Transport

/// What a program of somebody else does with the library, and mesh-node does not.
@Suite struct LibraryUseTests {
  /// Tries each element as a number first.
  struct Words: Codable, Equatable {
    var all: [String] = []

    init(_ all: [String]) { self.all = all }

    init(from decoder: any Decoder) throws {
      var elements = try decoder.unkeyedContainer()
      while !elements.isAtEnd { all.append(try (try? elements.decode(Int.self))?.description ?? elements.decode(String.self)) }
    }

    func encode(to encoder: any Encoder) throws { try all.encode(to: encoder) }
  }

  distributed actor Desk: MeshActor {
    static let name = "desk"
    static let targets = [
      MeshTarget("`echo words`(_:)") { (desk: Desk, words: Words) in try await desk.`echo words`(words) },
      MeshTarget("echo(_:)") { (desk: Desk, other: Desk) in try await desk.echo(other) },
      MeshTarget("subscribe()") { (desk: Desk) in try await desk.subscribe() },
      MeshTarget("blob()") { (desk: Desk) in try await desk.blob() },
    ]
    private let gate = AsyncStream.makeStream(of: Void.self)
    private var subscription: Task<Duration, Never>?

    distributed func `echo words`(_ words: Words) -> Words { words }
    distributed func echo(_ other: Desk) -> Desk { other }
    distributed func blob() -> [UInt8] { [UInt8](repeating: 1, count: 3_000_000) }

    distributed func subscribe() {
      subscription = Task {
        for await _ in gate.stream {}
        let now = ContinuousClock.now
        return await RemoteCall.with(timeout: CallLimits.timeoutMax) { RemoteCall.outboundDeadline(now: now) - now }
      }
    }

    distributed func timeForCallsOfSubscription() async -> Duration? {
      gate.continuation.finish()
      return await subscription?.value
    }
  }

  private static let secret = "sixteen bytes or more"

  private func withDesk(_ body: (_ remote: Desk, _ local: Desk) async throws -> Void) async throws {
    let server = try ActorNode(name: "server", address: "127.0.0.1:0", secret: Self.secret)
    let client = try ActorNode(name: "client", address: "127.0.0.1:0", peers: ["server": server.address], secret: Self.secret)
    let local = Desk(actorSystem: server.system)
    try await RemoteCall.with(timeout: testTimeout) { try await body(client.find(Desk.self, on: "server"), local) }
    await client.stop()
    await server.stop()
  }

  @Test func `a node that nobody keeps runs until it is stopped`() async throws {
    weak var node: ActorNode?
    do {
      let made = try ActorNode(name: "server", address: "127.0.0.1:0", secret: Self.secret)
      node = made
    }
    try await #require(node).stop()
    #expect(node == nil)
  }

  @Test func `an element that fails to decode is not skipped`() async throws {
    let words = Words(["a", "b", "c", "d"])
    try await withDesk { remote, _ in
      let echo = try await remote.`echo words`(words)
      #expect(echo == words)
    }
  }

  @Test func `an actor travels as an argument and as a result`() async throws {
    try await withDesk { remote, local in
      let echo = try await remote.echo(remote)
      #expect(echo.id == local.id)
    }
  }

  @Test func `a task that outlives its call is free of the deadline`() async throws {
    try await withDesk { remote, local in
      try await remote.subscribe()
      #expect(try await local.timeForCallsOfSubscription() == CallLimits.timeoutMax)
    }
  }

  @Test func `a result that finds the queue full is answered with an error`() async throws {
    try await withDesk { remote, local in
      for call in (0..<60).map({ _ in Task { try await remote.blob().count } }) {
        guard case .failure(let error as MeshError) = await call.result else { continue }
        #expect(error.code == .overloaded)
        #expect(!error.retryable)
      }
      #expect(local.actorSystem.statistics.lostReplies == 0)
    }
  }
}
