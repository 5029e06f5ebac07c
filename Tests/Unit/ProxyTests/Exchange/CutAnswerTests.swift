import HTTP2
import HTTPCodec
import Proxy
import SnapshotModel
import Testing

/// An application that ends in the middle of an answer: its last words are often why.
@Suite("Cut answers") struct CutAnswerTests {
  /// Heads and what follows them, whose end never comes.
  static let answers = ["Content-Length: 10\r\n\r\nhalf", "Transfer-Encoding: chunked\r\n\r\n4\r\nhalf\r\n"]

  private static func origin(_ answer: String) -> Origin {
    Origin { _, wire in
      _ = wire.receive(until: "\r\n\r\n")
      wire.send("HTTP/1.1 200 OK\r\n" + answer)
    }
  }

  @Test(arguments: answers) func `all that came of it arrives by HTTP 1`(answer: String) async throws {
    let origin = Self.origin(answer)
    let body = answer.split(separator: "\r\n\r\n").last.map(String.init) ?? ""
    let (texts, _) = try await TestMesh(endpoints: [TestMesh.endpoint(origin.port)]).run { port in
      (0..<20).map { _ in
        let wire = Wire.connect(port: port)
        wire.send("GET / HTTP/1.1\r\nHost: reviews\r\n\r\n")
        return wire.receiveAll()
      }
    }
    // Neither the length nor a last chunk says that it is whole.
    #expect(texts.allSatisfy { $0.hasPrefix("HTTP/1.1 200 OK\r\n") && $0.hasSuffix("\r\n\r\n" + body) }, "\(texts)")
  }

  @Test(arguments: answers) func `all that came of it arrives by HTTP 2`(answer: String) async throws {
    let origin = Self.origin(answer)
    let (results, _) = try await TestMesh(endpoints: [TestMesh.endpoint(origin.port)]).run { port in
      let client = HTTP2Peer.client(port: port)
      return (0..<20).map { _ in
        let message = client.request(HTTP2Peer.get())
        return "\(message.status ?? 0) \(message.text) \(message.end?.code.description ?? "")"
      }
    }
    #expect(results == Array(repeating: "200 half INTERNAL_ERROR", count: 20))
  }
}
