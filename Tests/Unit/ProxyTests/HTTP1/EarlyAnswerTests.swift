import Glibc
import HTTP2
import HTTPCodec
import Primitives
import Proxy
import SnapshotModel
import Testing

/// RFC 9112 9.6: an answer reaches its client also while that one still sends, or reads slowly.
@Suite("Early and last answers", .serialized) struct EarlyAnswerTests {
  private static let post = "POST / HTTP/1.1\r\nHost: reviews\r\nContent-Length: 33554432\r\n\r\n"

  @Test(arguments: [PortProtocol.http, .http2]) func `who sends all of it first can read an early answer afterwards`(
    spoken: PortProtocol
  ) async throws {
    let origin =
      spoken == .http
      ? Origin { _, wire in
        _ = wire.receive(until: "\r\n\r\n")
        wire.send("HTTP/1.1 413 Too Large\r\nContent-Length: 5\r\n\r\nlarge")
      }
      : Origin { _, wire in
        let peer = HTTP2Peer(.server, over: wire)
        var answered: Set<Int32> = []
        peer.pump { peer in
          for id in peer.arrived where peer.streams[id] != nil && answered.insert(id).inserted {
            peer.respond(id, status: 413, body: Array("large".utf8))
            peer.flush()
          }
          return false
        }
      }
    let (outcomes, _) = try await HTTP2UpstreamTests.mesh(origin.port, protocol: spoken).run { port in
      (0..<10).map { _ -> String in
        let wire = Wire.connect(port: port)
        let isSent = wire.send(Self.post) && wire.send([UInt8](repeating: 7, count: 32 << 20))
        return "\(isSent) \(wire.receive(until: "large").prefix(12))"
      }
    }
    #expect(outcomes == Array(repeating: "true HTTP/1.1 413", count: 10))
  }

  @Test func `the last answer of a connection is whole, however slowly it is read`() async throws {
    // What the kernel's buffers hold is not known: one of the answers is a little more than that.
    let sizes = stride(from: 64 << 10, to: 4_400 << 10, by: 48 << 10).map { $0 }
    let origin = Origin.serving { request in
      HTTPResponse(status: 200, body: [UInt8](repeating: 7, count: Int(request.path.dropFirst()) ?? 0))
    }
    let (counts, _) = try await TestMesh(endpoints: [TestMesh.endpoint(origin.port)]).run { port in
      let clients = sizes.map { size in
        let client = TestClient(port: port)
        client.wire.send("GET /\(size) HTTP/1.1\r\nHost: reviews\r\nConnection: close\r\n\r\n")
        return client
      }
      poll(nil, 0, 3_000)
      return clients.map { $0.response()?.body.count }
    }
    #expect(counts == sizes)
  }

  @Test func `who reads slowly does not hold up others on the same connection to the application`() async throws {
    let body = [UInt8](repeating: 7, count: 8 << 20)
    let origin = Origin.http2 { peer, id in peer.respond(id, body: body) }
    let (counts, statistics) = try await HTTP2UpstreamTests.mesh(origin.port).run { port in
      let get = "GET / HTTP/1.1\r\nHost: reviews\r\n\r\n"
      let slow = (0..<6).map { _ in TestClient(port: port) }
      for client in slow {
        client.wire.send(get)
        _ = client.wire.hasBytes(within: 10_000)
      }
      let fifth = TestClient(port: port).request(get)?.body.count
      return [fifth] + slow.map { $0.response()?.body.count }
    }
    #expect(counts == Array(repeating: 8 << 20, count: 7))
    #expect(statistics.counters.upstreamConnects == 1)
  }
}
