import Glibc
import HTTPCodec
import Networking
import Synchronization
import TestSupport
import Testing

@testable import HTTPServer

/// Long pages, which are written while they are sent.
@Suite struct ChunkedAnswerTests {
  private static func part(_ number: Int) -> String { String(repeating: "\(number % 10)", count: 300_000) }

  private final class Progress: Sendable {
    let hasEnded = Atomic(false)
  }

  /// Serves so many parts, each larger than a new socket's buffer.
  private func serve(parts: Int, _ use: (_ port: UInt16, Progress) throws -> Void) throws {
    let progress = Progress()
    let handler: SmallHTTPServer.Handler = { _, exchange in
      var numbers = 0..<parts
      await exchange.respond(inChunksWith: [HTTPField("content-type", "text/plain")]) {
        numbers.popFirst().map { Array(Self.part($0).utf8) }
      }
      progress.hasEnded.store(true, ordering: .relaxed)
    }
    try serve(by: handler) { try use($0, progress) }
  }

  private func serve(by handler: @escaping SmallHTTPServer.Handler, _ use: (_ port: UInt16) throws -> Void) throws {
    let listener = try Listener(on: .ip(.loopback, port: 0))
    let port = listener.address.port ?? 0
    let loop = try EventLoop(name: "chunks")
    let server = SmallHTTPServer(loop: loop, listener: listener, bodyBytesMax: 0, handler: handler)
    nonisolated(unsafe) let confined = server
    loop.post { try? confined.start() }
    try loop.start()
    defer {
      loop.post { confined.stop() }
      loop.stop()
      loop.join()
    }
    try use(port)
  }

  @Test func `a long body is not sent after a head that cannot be written`() throws {
    let response = HTTPResponse(status: 200, headers: [HTTPField("x", "a\r\nb")], body: Array(repeating: 97, count: 2 << 20))
    try serve(by: { $1.respond(response) }) { port in
      let client = try RawClient("127.0.0.1", port)
      client.send("GET / HTTP/1.0\r\n\r\n")
      var bytes: [UInt8] = []
      while let more = client.receive() { bytes += more }
      let isOnlyTheError = bytes.elementsEqual("HTTP/1.1 500 Internal Server Error\r\ncontent-length: 0\r\n\r\n".utf8)
      #expect(isOnlyTheError)
    }
  }

  @Test func `parts arrive whole and in order`() throws {
    try serve(parts: 3) { port, _ in
      let answer = try RawClient("127.0.0.1", port).request("GET", "/")
      #expect(answer.headers["transfer-encoding"] == "chunked")
      let isWhole = answer.body == (0..<3).map(Self.part).joined()
      #expect(isWhole)
    }
  }

  @Test func `a half-closed client of HTTP/1.0 gets the parts without chunks`() throws {
    try serve(parts: 2) { port, _ in
      let client = try RawClient("127.0.0.1", port)
      client.send("GET / HTTP/1.0\r\n\r\n")
      client.shutDownSending()
      var bytes: [UInt8] = []
      while let more = client.receive() { bytes += more }
      let isWhole = bytes.elementsEqual(
        ("HTTP/1.1 200 OK\r\ncontent-type: text/plain\r\nconnection: close\r\n\r\n" + Self.part(0) + Self.part(1)).utf8)
      #expect(isWhole)
    }
  }

  @Test func `a Unix socket answers no client of its own process, which would be the proxy`() throws {
    let path = "/tmp/mesh-own-\(getpid())-\(UInt32.random(in: 0...UInt32.max)).sock"
    let loop = try EventLoop(name: "own")
    nonisolated(unsafe) let server = SmallHTTPServer(loop: loop, listener: try Listener(on: .unix(path: path)), bodyBytesMax: 0)
    {
      $1.respond(HTTPResponse(status: 200, headers: [], body: []))
    }
    loop.post { try? server.start() }
    try loop.start()
    let answer = try? RawClient(path: path).request("GET", "/")
    #expect(answer == nil)
    loop.post { server.stop() }
    loop.stop()
    loop.join()
  }

  @Test func `a client that leaves ends the writing`() throws {
    try serve(parts: .max) { port, progress in
      do {
        let socket = try Socket.connect(to: .ip(.loopback, port: port))
        var writable = pollfd(fd: socket.descriptor, events: Int16(POLLOUT), revents: 0)
        poll(&writable, 1, -1)
        _ = Array("GET / HTTP/1.1\r\nhost: mesh\r\n\r\n".utf8).withUnsafeBytes { socket.write($0) }
        var readable = pollfd(fd: socket.descriptor, events: Int16(POLLIN), revents: 0)
        poll(&readable, 1, -1)
        socket.shutdownWrite()
      }
      try eventually("the answer to end") { progress.hasEnded.load(ordering: .relaxed) }
    }
  }
}
