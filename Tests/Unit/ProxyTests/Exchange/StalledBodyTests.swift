import Proxy
import Testing

@Suite struct StalledBodyTests {
  private static let post: String = "POST / HTTP/1.1\r\nHost: reviews\r\nConnection: close\r\nContent-Length: 2\r\n"

  private static var options: ProxyOptions {
    var options = ProxyOptions()
    options.bodyTimeout = .milliseconds(100)
    return options
  }

  @Test func `a gateway ends a request whose body has stopped`() async throws {
    let head = [(":method", "POST"), (":scheme", "http"), (":authority", "reviews"), (":path", "/")]
    let (answer, doors, statistics) = try await Doors.open(Doors.Plan(options: Self.options)) { doors in
      let stream = doors.connect(.gateway)
      stream.send(RawHTTP2.request(head, ends: false))
      _ = RawHTTP2.outcome(stream)
      return doors.answer(.gateway, Self.post + "\r\n<")
    }
    withExtendedLifetime(doors) {}
    #expect(answer.hasPrefix("HTTP/1.1 408 "))
    #expect(statistics.counters.localReplies == 2 && statistics.counters.upstreamConnections == 0)
  }

  @Test func `a quiet response, a gRPC call and a caller in the mesh outlast that limit`() async throws {
    let plan = Doors.Plan(
      options: Self.options,
      script: { origin, wire in
        guard wire.receive(until: "<>").hasSuffix("<>") else { return }
        origin.awaitPermission()
        wire.send("HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 0\r\n\r\n")
      })
    let (answers, _, _) = try await Doors.open(plan) { doors -> [String] in
      let (quiet, grpc, inside) = (doors.connect(.gateway), doors.connect(.gateway), doors.connect(.outbound))
      quiet.send(Self.post + "\r\n<>")
      grpc.send(Self.post.replacing("reviews", with: "ratings") + "Content-Type: application/grpc\r\n\r\n<")
      inside.send(Self.post + "\r\n<")
      // The end of a later request shows that the limit has passed.
      let stalled = doors.answer(.gateway, Self.post + "\r\n<")
      for wire in [grpc, inside] { wire.send(">") }
      for _ in 0..<2 { doors.plain.permit() }
      return [stalled, quiet.receiveAll(), grpc.receiveAll(), inside.receiveAll()]
    }
    #expect(answers.map { $0.dropFirst(9).prefix(3) } == ["408", "200", "200", "200"])
    #expect(!answers[2].contains("grpc-status"))
  }
}
