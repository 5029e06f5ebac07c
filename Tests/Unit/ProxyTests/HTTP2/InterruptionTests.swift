import HTTP2
import HTTPCodec
import Inspection
import Networking
import Primitives
import Proxy
import SnapshotModel
import TestSupport
import Testing
import Traffic

/// The code of a reset or GOAWAY, and who sent it, reach the caller, the log and `explain`.
@Suite("Causes of broken streams", .serialized) struct InterruptionTests {
  private struct Seen {
    let message: HTTP2Peer.Message
    let log: String
    let explanation: String
  }

  private static func call(_ head: String, _ answer: @escaping @Sendable (HTTP2Peer, Int32) -> Void) async throws -> Seen {
    let origin = Origin.http2(answer)
    let log = LogLines()
    var options = ProxyOptions()
    options.accessLog = { log.add($0) }
    let state = HTTP2UpstreamTests.mesh(origin.port, protocol: .grpc).state(options)
    let runtime = try ProxyRuntime(workers: 1, serving: state)
    let port = await runtime.publish(state).address(of: TestMesh.client)?.port ?? 0
    let message = await blocking { HTTP2Peer.client(port: port).request(head, body: GRPCTests.message("x")) }
    let kept = await runtime.pastRequests(PastRequestQuestion(limit: 1)).requests
    await runtime.stop()
    let cause = RequestCause(of: RequestTree(kept.map { SeenRequest($0, on: "n1") }))
    return withExtendedLifetime(origin) { Seen(message: message, log: log.text, explanation: cause?.sentence ?? "") }
  }

  private static let post = "POST / HTTP/1.1\r\nHost: reviews\r\nTransfer-Encoding: chunked\r\n\r\n"

  private static func begin(_ peer: HTTP2Peer, _ id: Int32, with body: [UInt8]) {
    var head = ResponseHead()
    head.begin(status: 200, framing: .chunked)
    if let stream = peer.streams[id] { peer.session.respond(stream, head, ends: false) }
    peer.write(id, body)
    peer.flush()
  }

  @Test func `a server's reset`() async throws {
    let seen = try await Self.call(Self.post) { peer, id in peer.reset(id, .protocolError) }
    #expect(seen.message.status == 503 && seen.message.text.hasSuffix("the server sent RST_STREAM(PROTOCOL_ERROR)"))
    #expect(seen.log.contains(" UR ") && seen.log.contains("the_server_sent_RST_STREAM(PROTOCOL_ERROR)"))
    #expect(seen.explanation.contains("the server sent RST_STREAM(PROTOCOL_ERROR)"))
  }

  @Test func `a stream that the server of another node refuses`() async throws {
    let origin = Origin.http2 { peer, id in peer.reset(id, .refusedStream) }
    let authority = try MeshHopTests.Authority("n1")
    let bundle = try MeshHopTests.bundle(authority)
    let farState = MeshHopTests.server(origin.port, try authority.identity("reviews", bundle: bundle), speaking: .http2)
    let far = try ProxyRuntime(workers: 1, serving: farState)
    let meshPort = await far.publish(farState).address(of: .meshInbound)?.port ?? 0
    let nearState = MeshHopTests.client(meshPort, origin.port, try authority.identity("client", bundle: bundle))
    let near = try ProxyRuntime(workers: 1, serving: nearState)
    let port = await near.publish(nearState).address(of: TestMesh.client)?.port ?? 0
    let message = await blocking { HTTP2Peer.client(port: port).request(Self.post, body: [1]) }
    await near.stop()
    await far.stop()
    #expect(message.status == 503 && message.text.hasSuffix("the server sent RST_STREAM(REFUSED_STREAM)"))
    #expect(origin.requests.count > 1)
  }

  @Test func `a server's GOAWAY`() async throws {
    let seen = try await Self.call(Self.post) { peer, _ in
      peer.session.abort(.enhanceYourCalm)
      peer.flush()
      peer.wire.endWriting()
    }
    #expect(seen.message.status == 503 && seen.explanation.contains("the server sent GOAWAY(ENHANCE_YOUR_CALM)"))
  }

  @Test func `a connection that the node ends is the node's doing`() async throws {
    let seen = try await Self.call(Self.post) { peer, _ in peer.wire.send(RawHTTP2.frame(8, 0, 0, [0, 0, 0, 0])) }
    #expect(seen.message.status == 503 && seen.log.contains(" LR "))
    #expect(seen.explanation.contains("the node sent the server GOAWAY(PROTOCOL_ERROR) for http2_protocol_violation"))
  }

  @Test(arguments: [(HTTP2Code.cancel, HTTP2Code.cancel), (.noError, .internalError), (.refusedStream, .internalError)])
  func `the code of a reset is passed on, unless it would mislead`(sent: HTTP2Code, got: HTTP2Code) async throws {
    let seen = try await Self.call(Self.post) { peer, id in
      Self.begin(peer, id, with: [1])
      peer.reset(id, sent)
    }
    #expect(seen.message.status == 200 && seen.message.end?.code == got)
  }

  @Test(arguments: [(HTTP2Code.cancel, "1"), (.enhanceYourCalm, "8"), (.internalError, "14")])
  func `a reset before a gRPC response becomes its status`(code: HTTP2Code, status: String) async throws {
    let seen = try await Self.call(GRPCTests.head("Unary")) { peer, id in peer.reset(id, code) }
    #expect(seen.message.header("grpc-status") == status)
  }

  @Test(arguments: [0, 1]) func `a deadline ends a gRPC stream with its status, or within a message by CANCEL`(missing: Int)
    async throws
  {
    let seen = try await withGrowingLimit(for: "the response to begin", fromMilliseconds: 100) { limit -> Seen? in
      let seen = try await Self.call(GRPCTests.head("Stream", "grpc-timeout: \(limit)m\r\n")) { peer, id in
        Self.begin(peer, id, with: Array(GRPCTests.message("first").dropLast(missing)))
      }
      return seen.message.body.isEmpty ? nil : seen
    }
    #expect(missing == 0 ? seen.message.trailers?["grpc-status"] == "4" : seen.message.end?.code == .cancel)
  }
}
