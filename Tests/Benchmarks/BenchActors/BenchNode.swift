import Distributed
import Primitives
import Transport

/// What is called.
distributed actor Echo: MeshActor {
  typealias ActorSystem = SocketActorSystem

  static let name = "echo"
  static let targets = [
    MeshTarget("echo(_:)") { (echo: Echo, bytes: [UInt8]) in try await echo.echo(bytes) },
    MeshTarget("brief(_:)", order: .brief) { (echo: Echo, bytes: [UInt8]) in try await echo.brief(bytes) },
    MeshTarget("count()") { (echo: Echo) in try await echo.count() },
  ]

  private var calls = 0

  distributed func echo(_ bytes: [UInt8]) async throws -> [UInt8] {
    calls += 1
    return bytes
  }
  /// The same for the thread that carries the link.
  distributed func brief(_ bytes: [UInt8]) async throws -> [UInt8] {
    calls += 1
    return bytes
  }
  distributed func count() async throws -> Int { calls }
}

/// What both ends of the link know.
enum BenchNode {
  static let secret = "the secret of a benchmark"
  static let server: NodeName = {
    guard let name = try? NodeName("server") else { preconditionFailure("this is a valid name") }
    return name
  }()
}
