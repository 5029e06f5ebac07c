import Distributed
import Primitives
import Testing

@testable import Transport

@Suite struct TargetNamesTests {
  /// Private and nested, so that its identifiers have another form than those of `Library`.
  private distributed actor Sloppy: MeshActor {
    static let name = "sloppy"
    static let targets = [
      MeshTarget("double(_:)") { (actor: Sloppy, number: Int) in try await actor.double(number) },
      MeshTarget("misspelt(_:)") { (actor: Sloppy, number: Int) in try await actor.misspelt(number: number) },
      MeshTarget("twice(_:)") { (actor: Sloppy, number: Int) in try await actor.twice(number) },
      MeshTarget("twice(_:)") { (actor: Sloppy, text: String) in try await actor.twice(text) },
      MeshTarget("renamed()") { (actor: Sloppy) in try await actor.renamed() },
    ]
    static let wireNames = ["renamed()": "former()"]

    distributed func double(_ number: Int) -> Int { number * 2 }
    distributed func double(_ number: UInt8) -> Int { 0 }
    distributed func misspelt(number: Int) {}
    distributed func twice(_ number: Int) {}
    distributed func twice(_ text: String) {}
    distributed func renamed() {}
  }

  private let carrier: PairedCarrier
  private let local: Sloppy
  private let remote: Sloppy

  init() throws {
    let (near, far) = try PairedCarrier.pair()
    carrier = near
    local = Sloppy(actorSystem: SocketActorSystem(carrier: far))
    remote = try Sloppy.on(far.localNode, using: SocketActorSystem(carrier: near))
  }

  @Test func `a call travels under its readable name, or the one that it had before`() async throws {
    #expect(try await remote.double(21) == 42)
    try await remote.renamed()
    let routes = try carrier.sent.filter { $0.kind == .route }.map { try CallRoute(parsing: $0.body).target }
    #expect(routes == ["double(_:)", "former()"])
  }

  @Test func `a function that is not listed fails with the line to add`() async throws {
    let error = try await #require(throws: MeshError.self) { try await remote.misspelt(number: 1) }
    #expect(error.message.contains(#"add MeshTarget("misspelt(number:)")"#))
    #expect(carrier.sent.isEmpty)
  }

  @Test func `an overload never runs in place of another`() async throws {
    let unlisted = try await #require(throws: MeshError.self) { try await remote.double(UInt8(1)) }
    #expect(unlisted.message.contains("Sloppy.double(_:): (Int) -> Int"))
    let listed = try await #require(throws: MeshError.self) { try await remote.twice(1) }
    #expect(listed.message.contains("give each overload a name"))
    #expect(carrier.sent.isEmpty)
  }
}
