import Distributed
import Primitives
import Transport

/// What is called.
distributed actor Echo: MeshActor {
  typealias ActorSystem = SocketActorSystem

  static let name = "echo"
  static let targets = [MeshTarget("echo(_:)") { (echo: Echo, bytes: [UInt8]) in try await echo.echo(bytes) }]

  distributed func echo(_ bytes: [UInt8]) -> [UInt8] { bytes }
}

/// The same on the thread that carries the link.
distributed actor LoopEcho: LinkActor {
  typealias ActorSystem = SocketActorSystem

  static let name = "loop-echo"
  static let targets = [MeshTarget("echo(_:)") { (echo: LoopEcho, bytes: [UInt8]) in try await echo.echo(bytes) }]

  distributed func echo(_ bytes: [UInt8]) -> [UInt8] { bytes }
}

/// What both ends of the link know.
enum BenchNode {
  static let secret = "the secret of a benchmark"
  static let server: NodeName = {
    guard let name = try? NodeName("server") else { preconditionFailure("this is a valid name") }
    return name
  }()
}
