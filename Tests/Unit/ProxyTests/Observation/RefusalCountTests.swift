import HTTPCodec
import Proxy
import SnapshotModel
import Telemetry
import Testing

/// A refusal is counted once, with its caller and service, by whatever way the call has come.
@Suite("Counts of refusals", .serialized) struct RefusalCountTests {
  private static var closed: AccessPolicies {
    var access = AccessPolicies()
    access.requests.allow = AuthorizationRules([])
    access.connections.allow = AuthorizationRules([])
    return access
  }

  private static func caller(isOutside: Bool) -> String { isOutside ? "127.0.0.1" : "default/client" }

  @Test(arguments: WaysInTests.Way.allCases) func `a denied request`(by way: WaysInTests.Way) async throws {
    let seen = WaysInTests.SeenMetrics()
    _ = try await WaysInTests.open(Origin.text("here"), access: Self.closed, metrics: seen, expecting: 1) {
      WaysInTests.ask(way, $0)
    }
    #expect(seen.refusals == ["1 denied: \(Self.caller(isOutside: way == .sidecar)) to default/reviews"])
  }

  @Test(arguments: WaysInTests.OpaqueWay.allCases) func `a denied connection`(by way: WaysInTests.OpaqueWay) async throws {
    let seen = WaysInTests.SeenMetrics()
    _ = try await WaysInTests.open(Origin.echo(), .tcp, access: Self.closed, metrics: seen, expecting: 1) {
      WaysInTests.reaches(way, $0)
    }
    #expect(seen.refusals == ["1 denied: \(Self.caller(isOutside: way == .sidecar)) to default/reviews"])
  }

  @Test func `plaintext at a STRICT port, and bytes that are no request`() async throws {
    var strict = AccessPolicies()
    strict.mutualTLS.isStrict = true
    let seen = WaysInTests.SeenMetrics()
    let (statuses, _) = try await WaysInTests.open(Origin.text("here"), access: strict, metrics: seen, expecting: 1) { ports in
      [
        WaysInTests.ask(.sidecar, ports), WaysInTests.ask(.outbound, ports),
        WaysInTests.send(.outbound, ports, with: "no colon\r\n").response()?.status,
      ]
    }
    #expect(statuses == [nil, 200, 400])
    #expect(seen.refusals == ["1 mtls_required: 127.0.0.1 to default/reviews", "1 protocol_error: default/client to unknown"])
  }
}

extension ProxyRuntime {
  /// Since the last time, sorted.
  func refusalLines() async -> [String] {
    await takeRefusals().flatMap(\.calls).map { call, refused in
      "\(refused.count) \(call.reason.rawValue): \(call.caller.id) to \(call.service.id)"
    }.sorted()
  }
}
