import FoundationEssentials
import Glibc
import Networking
import Primitives
import TestSupport
import Testing

@testable import Transport

@Suite struct ActorNodeTests {
  private static let secret = "sixteen bytes or more"
  private let address = "127.0.0.1:\(closedPort())"

  private func server(name: String = "server", secret: String = secret) throws -> ActorNode {
    try ActorNode(name: name, address: address, secret: secret)
  }

  private func client() throws -> ActorNode {
    try ActorNode(name: "client", address: "127.0.0.1:0", peers: ["server": address], secret: Self.secret)
  }

  private func library(from node: ActorNode) async throws -> Library {
    try await RemoteCall.with(timeout: testTimeout) { try await node.find(Library.self, on: "server") }
  }

  @Test func `the example of the manual runs as two processes`() throws {
    let source = text(of: Repository.path("Tests/Processes/CounterExample/main.swift"))
    #expect(text(of: Repository.path("docs/internals/actors.md")).contains("```swift\n\(source)```"))
    let directory = try makeTemporaryDirectory()
    defer { try? FileManager.default.removeItem(atPath: directory) }
    let server = try RunningProcess([Programs.counter, "serve", address])
    defer { server.kill() }
    for total in [2, 4] {
      let client = try RunningProcess([Programs.counter, "add", address], log: "\(directory)/\(total)")
      defer { client.kill() }
      #expect(try client.ended() == 0)
      #expect(client.output == "total: \(total)\n")
    }
  }

  @Test func `finding waits for the peer and then for its actor`() async throws {
    let client = try client()
    async let found = library(from: client)
    try await eventually("a second attempt") { client.system.statistics.callsSent > 1 }
    let server = try server()
    try await eventually("an attempt that finds no actor") { server.system.statistics.callsRefused > 0 }
    let local = Library(actorSystem: server.system)
    try await found.note(7)
    #expect(try await local.noted() == [7])
    await client.stop()
    await server.stop()
  }

  @Test func `a reference outlives a restart of the peer`() async throws {
    let client = try client()
    let remote = try Library.on(NodeName("server"), using: client.system)
    for life in 1...2 {
      let server = try server()
      let local = Library(actorSystem: server.system)
      _ = try await library(from: client)
      try await remote.note(life)
      #expect(try await local.noted() == [life])
      await server.stop()
      let error = await #expect(throws: MeshError.self) { try await remote.note(0) }
      #expect(error?.code == .nodeUnreachable)
    }
    await client.stop()
  }

  @Test(arguments: [("server", "another secret, as long", "has another secret"), ("other", secret, "is named 'other'")])
  func `a wrong secret or name is told`(name: String, secret: String, words: String) async throws {
    let server = try server(name: name, secret: secret)
    let client = try client()
    let error = try await #require(throws: MeshError.self) { try await library(from: client) }
    #expect(error.message.contains(words))
    await client.stop()
    await server.stop()
  }

  @Test func `a port in use and a short secret are refused`() async throws {
    #expect(throws: TLSError.self) { try server(secret: "short") }
    let first = try server()
    #expect(throws: SystemError("bind \(address)", code: EADDRINUSE)) { try server() }
    await first.stop()
  }

  @Test func `a stopped node finds nothing, and may be stopped again`() async throws {
    let client = try client()
    await client.stop()
    await #expect(throws: MeshError.self) { try await library(from: client) }
    await client.stop()
  }

  @Test func `no certificate ends while a node runs`() async throws {
    let node = try server()
    let credentials = try ActorNode.credentials(of: node.network.local, secret: Self.secret)
    let century = Int64(100 * 365 * 86_400)
    for certificate in credentials.identity.chain + credentials.authorities {
      #expect(certificate.notAfter > Int64(time(nil)) + century)
    }
    await node.stop()
  }
}
