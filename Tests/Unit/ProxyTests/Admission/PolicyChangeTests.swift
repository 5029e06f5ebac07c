import Networking
import Primitives
import Proxy
import SnapshotModel
import TestSupport
import Testing

/// Requests under way when policies change: an answer may last for days.
@Suite("Policies that change", .serialized) struct PolicyChangeTests {
  enum Answer: CaseIterable {
    /// Of which nothing has come yet.
    case poll
    case events
    case call
    case webSocket

    private var fields: String {
      switch self {
      case .poll, .events: ""
      case .call: "Content-Type: application/grpc\r\n"
      case .webSocket:
        "Connection: upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n"
      }
    }
    var request: String { "GET /long HTTP/1.1\r\nHost: reviews\r\n\(fields)\r\n" }

    private var head: String {
      switch self {
      case .poll: ""
      case .events: "HTTP/1.1 200 OK\r\ncontent-type: text/event-stream\r\ntransfer-encoding: chunked\r\n\r\n"
      case .call: "HTTP/1.1 200 OK\r\ncontent-type: application/grpc\r\ntransfer-encoding: chunked\r\n\r\n"
      case .webSocket: "HTTP/1.1 101 Switching Protocols\r\nconnection: upgrade\r\nupgrade: websocket\r\n\r\n"
      }
    }

    /// Says something at once, something more when it is permitted, and then waits.
    var origin: Origin {
      Origin { origin, wire in
        _ = wire.receive(until: "\r\n\r\n")
        if self != .poll {
          wire.send(head + part("first."))
          origin.awaitPermission()
          wire.send(part("more.."))
        }
        _ = wire.receive()
      }
    }
    private func part(_ text: String) -> String {
      if self == .webSocket { return text }
      let body = self == .call ? "\0\0\0\0\(UnicodeScalar(UInt8(text.utf8.count)))\(text)" : text
      return "\(String(body.utf8.count, radix: 16))\r\n\(body)\r\n"
    }

    /// The last that its client gets.
    var end: String {
      switch self {
      case .poll: "RBAC: access denied"
      case .events, .webSocket: ""
      case .call: "grpc-status: 7\r\n"
      }
    }
  }

  private static func denying(_ path: String) -> AccessPolicies {
    var access = AccessPolicies()
    access.requests.deny = AuthorizationRules([
      AuthorizationRule(
        sources: [], operations: [[AttributeTest(.path, any: [.exact(Array(path.utf8))])]], conditions: [],
        origin: .init(namespace: "default", policy: "changed", rule: 0))
    ])
    return access
  }

  @Test(arguments: Answer.allCases) func `a change ends what it refuses, and nothing else`(answer: Answer) async throws {
    for door in [TestMesh.client, .gateway(port: 8000)] {
      let (origin, lines) = (answer.origin, LogLines())
      func state(_ access: AccessPolicies) -> ProxyState {
        let isEdge = door != TestMesh.client
        var state = WaysInTests.node(
          origin.port, .http, access: isEdge ? AccessPolicies() : access, edgeAccess: isEdge ? access : AccessPolicies(),
          bystander: origin.port)
        state.options.auditLog = { lines.add($0) }
        return state
      }
      let runtime = try ProxyRuntime(workers: 1, serving: state(AccessPolicies()), seed: 7)
      let port = await runtime.publish(state(AccessPolicies())).address(of: door)?.port ?? 0
      let wire = Wire.connect(port: port)
      func hear(_ text: String) async -> Bool { await blocking { wire.receive(until: text).contains(text) } }
      wire.send(answer.request)
      await blocking { origin.awaitConnection() }
      if answer != .poll { #expect(await hear("first.")) }
      _ = await runtime.publish(state(Self.denying("/short")))
      origin.permit()
      if answer != .poll { #expect(await hear("more..")) }
      #expect(lines.text.isEmpty)
      _ = await runtime.publish(state(Self.denying("/long")))
      let rest = await blocking { answer.end.isEmpty ? wire.receiveAll() : wire.receive(until: answer.end) }
      #expect(rest.contains(answer.end) && !rest.hasSuffix("0\r\n\r\n"), "\(rest)")
      try await eventually("the refusal to be written") { !lines.text.isEmpty }
      #expect(lines.text.split(separator: "\n").count == 1 && lines.text.contains("default/changed"), "\(lines.text)")
      let parties = door == TestMesh.client ? "default/client to default/reviews" : "unknown to default/client"
      #expect(await runtime.refusalLines() == ["1 denied: \(parties)"])
      await runtime.stop()
    }
  }
}
