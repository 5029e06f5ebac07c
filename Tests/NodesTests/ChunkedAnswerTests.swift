import Glibc
import HTTPCodec
import Synchronization
import TestSupport
import Testing
import Transport

@testable import Nodes

/// Long pages, which are written while they are sent.
@Suite struct ChunkedAnswerTests {
  private static func part(_ number: Int) -> String { String(repeating: "\(number % 10)", count: 300_000) }

  private final class Progress: Sendable {
    let hasEnded = Atomic(false)
  }

  /// Serves so many parts, each larger than a Unix socket's buffer.
  private func serve(parts: Int, _ use: (_ path: String, Progress) throws -> Void) throws {
    let path = "/tmp/mesh-chunks-\(getpid())-\(UInt32.random(in: 0...UInt32.max)).sock"
    let (loop, progress) = (try EventLoop(name: "chunks"), Progress())
    let server = SmallHTTPServer(loop: loop, listener: try Listener(on: .unix(path: path)), bodyBytesMax: 0) { _, exchange in
      var numbers = 0..<parts
      await exchange.respond(inChunksWith: [HTTPField("content-type", "text/plain")]) {
        numbers.popFirst().map { Array(Self.part($0).utf8) }
      }
      progress.hasEnded.store(true, ordering: .relaxed)
    }
    nonisolated(unsafe) let confined = server
    loop.post { try? confined.start() }
    try loop.start()
    defer {
      loop.post { confined.stop() }
      loop.stop()
      loop.join()
    }
    try use(path, progress)
  }

  @Test func `parts arrive whole and in order`() throws {
    try serve(parts: 3) { path, _ in
      let answer = try RawClient(path: path).request("GET", "/")
      #expect(answer.headers["transfer-encoding"] == "chunked")
      let isWhole = answer.body == (0..<3).map(Self.part).joined()
      #expect(isWhole)
    }
  }

  @Test func `a client that leaves ends the writing`() throws {
    try serve(parts: .max) { path, progress in
      do {
        let socket = try Socket.connect(to: .unix(path: path))
        _ = Array("GET / HTTP/1.1\r\nhost: mesh\r\n\r\n".utf8).withUnsafeBytes { socket.write($0) }
        var readable = pollfd(fd: socket.descriptor, events: Int16(POLLIN), revents: 0)
        poll(&readable, 1, -1)
        socket.shutdownWrite()
      }
      try eventually("the answer to end") { progress.hasEnded.load(ordering: .relaxed) }
    }
  }
}
