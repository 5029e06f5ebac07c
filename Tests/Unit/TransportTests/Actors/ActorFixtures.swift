import Distributed
import Primitives

@testable import Transport

struct Book: Codable, Hashable, Sendable {
  enum Format: Codable, Hashable, Sendable {
    case paper(pages: Int)
    case audio
  }
  var title: String
  var format: Format
  var isbn: UInt64?
  var ratings: [String: Double]
  var cover: [UInt8]
}

distributed actor Library: MeshActor {
  typealias ActorSystem = SocketActorSystem

  static let name = "library"
  static let targets: [MeshTarget] = [
    MeshTarget("echo(_:)") { (library: Library, book: Book) in try await library.echo(book) },
    MeshTarget("add(_:_:)") { (library: Library, a: Int, b: Int) in try await library.add(a, b) },
    MeshTarget("note(_:)") { (library: Library, number: Int) in try await library.note(number) },
    MeshTarget("noted()") { (library: Library) in try await library.noted() },
    MeshTarget("fail(with:)") { (library: Library, words: String) in try await library.fail(with: words) },
    MeshTarget("break()") { (library: Library) in try await library.break() },
    MeshTarget("hold()") { (library: Library) in try await library.hold() },
    MeshTarget("watch()", order: .concurrent) { (library: Library) in try await library.watch() },
    MeshTarget("caller()") { (library: Library) in try await library.caller() },
    MeshTarget("trace()") { (library: Library) in try await library.trace() },
    MeshTarget("remaining()") { (library: Library) in try await library.remaining() },
    MeshTarget("secret()") { (library: Library) in try await library.secret() },
    MeshTarget("size()") { (library: Library) in try await library.size },
  ]

  struct Unlisted: Error {}

  private var notes: [Int] = []
  private let started: Gate
  private let gate: Gate

  init(actorSystem: SocketActorSystem, started: Gate = Gate(), gate: Gate = Gate()) {
    self.actorSystem = actorSystem
    self.started = started
    self.gate = gate
  }

  distributed func echo(_ book: Book) async throws -> Book { book }
  distributed func add(_ a: Int, _ b: Int) async throws -> Int { a &+ b }
  distributed func note(_ number: Int) async throws {
    // A suspension, so that a reentrant start of the next call would swap the notes.
    await Task.yield()
    notes.append(number)
  }
  distributed func noted() async throws -> [Int] { notes }
  distributed func fail(with words: String) async throws { throw MeshError(.conflict, words) }
  distributed func `break`() async throws { throw Unlisted() }
  /// Waits until the gate opens or the call is cancelled.
  distributed func hold() async throws {
    await started.open()
    try await withTaskCancellationHandler {
      await gate.wait()
      try Task.checkCancellation()
    } onCancel: {
      Task { [gate] in await gate.open() }
    }
  }
  distributed func watch() async throws { await gate.wait() }
  distributed func caller() async throws -> String? { RemoteCall.caller?.string }
  distributed func trace() async throws -> String { "\(RemoteCall.trace?.span ?? 0)" }
  distributed func remaining() async throws -> Int {
    RemoteCall.deadline.map { Int(($0 - .now).inMilliseconds) } ?? -1
  }
  distributed func secret() async throws -> Int { 42 }
  distributed var size: Int { notes.count }
}

/// Another type, whose targets must never run on a `Library`.
distributed actor Vault: MeshActor {
  typealias ActorSystem = SocketActorSystem

  static let name = "vault"
  static let targets = [MeshTarget("openUp(_:)") { (vault: Vault, index: Int) in try await vault.openUp(index) }]

  private var contents = [1, 2, 3]

  distributed func openUp(_ index: Int) async throws -> Int { contents[index] }
}
