import Primitives
import TestSupport
import Testing

@testable import Telemetry

/// The record of who called what.
@Suite struct CallRecordTests {
  struct Call: Hashable {
    var method = "GET"
    var path: String
    var host = "reviews:9080"
  }

  private static let flows = ["productpage", "ratings"].map { caller in
    FlowLabels(
      reporter: .destination,
      source: WorkloadLabels(
        workload: caller, namespace: "default", principal: "spiffe://cluster.local/ns/default/sa/\(caller)"),
      destination: WorkloadLabels(workload: "reviews-v1", namespace: "default", app: "reviews"), service: .unknown)
  }

  private static func note(
    _ call: Call, in record: inout CallRecord, from flow: UInt32 = 0, _ spoken: RequestProtocol = .http, at seconds: UInt64 = 1,
    isRefused: Bool = false
  ) {
    record.note(
      CallRecord.Entrance(FlowID(index: flow), port: 9080, spoken), isRefused: isRefused,
      at: Instant(nanoseconds: seconds * 1_000_000_000), method: Array(call.method.utf8).span, path: Array(call.path.utf8).span,
      host: Array(call.host.utf8).span)
  }

  private static func report(_ record: CallRecord) -> CallReport {
    record.report(flows, now: Instant(nanoseconds: 100_000_000_000), milliseconds: 1_000_000)
  }

  // MARK: Paths

  @Test(arguments: [
    ("/", "/"), ("/reviews/0", "/reviews/{*}"), ("/api/v1/products/17/reviews", "/api/v1/products/{*}/reviews"),
    ("/users/3f2504e0-4f89-11d3-9a0c-0305e82c3301/", "/users/{*}/"), ("/mail/ann@example.org", "/mail/{*}.org"),
    ("/img/20241224.png", "/img/{*}.png"), ("/static/app.css", "/static/app.css"), ("/oauth2/s3/x%20y", "/oauth2/s3/{*}"),
    ("/a/b/c/d/e/f/g/h/i/j", "/a/b/c/d/e/f/g/h/{**}"), ("/a//b", "/a//b"), ("/{x}/*", "/{*}/{*}"), ("*", ""),
  ])
  func `ids in paths are folded`(path: String, pattern: String) {
    var record = CallRecord(seed: 1)
    Self.note(Call(path: path), in: &record)
    #expect(Self.report(record).calls.map(\.path) == [pattern])
  }

  @Test func `what has more names than an application has words is folded`() {
    var record = CallRecord(seed: 1)
    let names = (0..<200).map { index in String(decoding: [0x61 + UInt8(index / 26), 0x61 + UInt8(index % 26)], as: UTF8.self) }
    for name in names {
      Self.note(Call(path: "/posts/\(name)/comments"), in: &record)
      Self.note(Call(path: "/posts/\(name)"), in: &record)
      Self.note(Call(path: "/about"), in: &record)
    }
    let found = Dictionary(uniqueKeysWithValues: Self.report(record).calls.map { ($0.path, $0.count) })
    #expect(found == ["/posts/{*}/comments": 200, "/posts/{*}": 200, "/about": 200])
  }

  @Test func `the methods of a gRPC service stay apart`() {
    var record = CallRecord(seed: 1)
    for path in ["/shop.v1.Cart/Get2024", "/shop.v1.Cart/Get2025"] {
      Self.note(Call(method: "POST", path: path), in: &record, .grpc)
    }
    #expect(Set(Self.report(record).calls.map(\.path)) == ["/shop.v1.Cart/Get2024", "/shop.v1.Cart/Get2025"])
  }

  // MARK: Counts

  @Test func `calls are counted by caller, method and host, with the refused ones and the time`() {
    var record = CallRecord(seed: 1)
    for second in 1...5 { Self.note(Call(path: "/reviews/\(second)"), in: &record, at: UInt64(second), isRefused: second == 2) }
    Self.note(Call(method: "POST", path: "/reviews/1"), in: &record)
    Self.note(Call(path: "/reviews/1"), in: &record, from: 1)
    let calls = RecordedCall.merged(Self.report(record).calls)
    #expect(calls.map(\.count) == [5, 1, 1])
    #expect(calls[0].refused == 1 && calls[0].first == 901_000 && calls[0].last == 905_000)
    #expect(calls[0].caller == "spiffe://cluster.local/ns/default/sa/productpage" && calls[0].app == "reviews")
    #expect(RecordedCall.merged(calls + calls).map(\.count) == [10, 2, 2])
  }

  /// Whatever clients send, the record stays small, counts all, and has a pattern for each.
  @Test(arguments: sampled(1...UInt64(6))) func `every call is covered by the record`(seed: UInt64) {
    var random = SeededGenerator(seed: seed)
    var record = CallRecord(seed: seed)
    var calls: Set<Call> = []
    // Few words, many, or nothing but noise.
    let words = [6, 90, 5_000][Int(seed % 3)]
    func word() -> String { String(Int.random(in: 0..<words, using: &random), radix: 26).filter { !$0.isNumber } + "w" }
    for _ in 0..<20_000 {
      let path =
        "/" + (0..<Int.random(in: 0...10, using: &random)).map { _ in word() }.joined(separator: "/")
        + (Int.random(in: 0..<4, using: &random) == 0 ? "/" : "")
      let call = Call(
        method: seed > 3 ? word() : "GET", path: path, host: seed > 4 ? word() : "reviews")
      calls.insert(call)
      Self.note(call, in: &record)
    }
    let report = Self.report(record)
    #expect(report.missed == 0)
    #expect(report.calls.reduce(0) { $0 + $1.count } == 20_000)
    #expect(report.calls.count <= TelemetryLimits.callsMax + 1)
    #expect(record.nodes.count <= TelemetryLimits.callsMax * 2 + 1)
    let patterns = report.calls.map { ($0, Self.segments($0.path)) }
    for call in calls.prefix(100) {
      let path = Self.segments(call.path)
      let isCovered = patterns.contains { recorded, pattern in
        (recorded.method.isEmpty || recorded.method == call.method) && (recorded.host.isEmpty || recorded.host == call.host)
          && Self.covers(pattern, path)
      }
      #expect(isCovered, "\(call)")
    }
  }

  private static func segments(_ path: String) -> [Substring] { path.split(separator: "/", omittingEmptySubsequences: false) }

  private static func covers(_ pattern: [Substring], _ path: [Substring]) -> Bool {
    for (index, part) in pattern.enumerated() {
      if part == "{**}" { return path.count > index }
      guard path.indices.contains(index), part == path[index] || part == "{*}" && !path[index].isEmpty else { return false }
    }
    return pattern.count == path.count
  }
}
