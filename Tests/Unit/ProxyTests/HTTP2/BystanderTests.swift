import HTTP2
import HTTPCodec
import Primitives
import SnapshotModel
import Testing

@testable import Proxy

/// Clients share the node's connection to an application. What one of them does must not cost the others their calls.
@Suite("Bystanders", .serialized) struct BystanderTests {
  private static func post(_ path: String, _ fields: String = "") -> String {
    "POST \(path) HTTP/1.1\r\nHost: reviews\r\n\(fields)\r\n"
  }

  /// Answers every request but those for `/wait`. Like Netty, it ends a connection at the 200th reset.
  private static func server(readsBodies: Bool = true) -> Origin {
    Origin { _, wire in
      let peer = HTTP2Peer(.server, over: wire)
      peer.consumes = readsBodies
      peer.session.withholdsConnectionWindow = true
      var answered: Set<Int32> = []
      peer.pump { peer in
        for id in peer.arrived where !HTTP2Peer.line(peer.messages[id]).contains("/wait") {
          if peer.messages[id]?.isComplete == true, answered.insert(id).inserted { peer.respond(id) }
        }
        let hasLongHead = peer.messages.values.contains { $0.request?.receivedBytes ?? 0 > 8192 }
        return hasLongHead || peer.messages.values.count { $0.end?.code == .cancel } >= 200
      }
    }
  }

  private static func beside(
    _ origin: Origin, _ other: @escaping @Sendable (HTTP2Peer) -> Void
  ) async throws -> (status: Int?, isWaiting: Bool) {
    try await HTTP2UpstreamTests.mesh(origin.port).run { port in
      let bystander = HTTP2Peer.client(port: port)
      let waiting = bystander.open(post("/wait"))
      _ = bystander.request(HTTP2Peer.get())
      let client = HTTP2Peer.client(port: port)
      other(client)
      let status = bystander.request(post("/", "Content-Length: 2\r\n"), body: [1, 2]).status
      return withExtendedLifetime(client) { (status, bystander.messages[waiting]?.status == nil) }
    }.0
  }

  @Test func `cancelled calls move new ones to another connection before the application ends this one`() async throws {
    let result = try await Self.beside(Self.server()) { client in
      for _ in 0..<300 {
        let id = client.open(Self.post("/wait"))
        _ = client.request(HTTP2Peer.get())
        client.reset(id)
      }
    }
    #expect(result == (200, true))
  }

  @Test func `a head that is too long for the application goes on another connection`() async throws {
    let result = try await Self.beside(Self.server()) { client in
      _ = client.request(Self.post("/wait", "Cookie: \(String(repeating: "c", count: 20_000))\r\n"))
    }
    #expect(result == (200, true))
  }

  @Test func `trailers that are too long for the application fail their own request`() async throws {
    let result = try await Self.beside(Self.server()) { client in
      let id = client.open(Self.post("/", "Transfer-Encoding: chunked\r\n"), ends: false)
      client.end(id, trailers: ["x-long": String(repeating: "t", count: 14_000)])
      #expect(client.message(id).status == 502)
    }
    #expect(result == (200, true))
  }

  @Test func `streams that have stalled go before those of slow readers`() {
    func backlog(still: Double, age: Double) -> Backlog {
      Backlog(standstill: .seconds(still), age: .seconds(age), heldBytes: 0) {}
    }
    let slow = backlog(still: 6, age: 20)
    let all = [slow, backlog(still: 0.4, age: 0.5), backlog(still: 2, age: 2), backlog(still: 45, age: 3600)]
    func dropped(allowed: Int, _ level: OverloadManager.Level) -> [Double] {
      Backlog.surplus(of: all, allowed: allowed * OverloadLimits.backlogBytes, at: level).map(\.standstill.inSeconds)
    }
    #expect(dropped(allowed: 0, .normal) == [])
    #expect(dropped(allowed: 1, .strained) == [45])
    #expect(dropped(allowed: 2, .overloaded) == [45, 2])
    #expect(dropped(allowed: 1, .overloaded) == [45, 2, 0.4])
  }

  @Test func `a stalled stream with a grown window counts by its bytes`() {
    let all = [2 << 20, 2 << 20, 0].map { Backlog(standstill: .seconds(5), age: .seconds(5), heldBytes: $0) {} }
    #expect(Backlog.surplus(of: all, allowed: 3 << 20, at: .strained).map(\.heldBytes) == [2 << 20])
  }

  @Test func `a connection whose window uploads have closed gets no new requests`() async throws {
    let origin = Self.server(readsBodies: false)
    let result = try await Self.beside(origin) { client in
      for _ in 0..<4 {
        client.write(client.open(Self.post("/wait", "Transfer-Encoding: chunked\r\n"), ends: false), Self.upload)
      }
      while origin.connections == 1, client.request(HTTP2Peer.get()).status == 200, client.messages.count < 5000 {}
    }
    #expect(result == (200, true))
  }

  private static let upload = [UInt8](repeating: 1, count: 400_000)

  @Test func `a client may have a thousand calls open, whatever the application's limit of streams`() async throws {
    let origin = Self.server()
    let (result, _) = try await HTTP2UpstreamTests.mesh(origin.port).run { port in
      let client = HTTP2Peer.client(port: port, limits: .downstream)
      client.pump { $0.session.availableStreams > 100 }
      let waiting = (0..<1000).map { _ in client.open(Self.post("/wait")) }
      let status = client.request(HTTP2Peer.get()).status
      return (status, waiting.count { $0 != 0 && client.messages[$0]?.status == nil && client.messages[$0]?.end == nil })
    }
    #expect(result == (200, 1000))
  }
}
