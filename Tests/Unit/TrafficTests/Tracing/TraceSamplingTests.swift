import HTTPCodec
import Primitives
import SnapshotModel
import Telemetry
import Testing

@testable import Traffic

/// Who is traced (compatibility with Envoy and Istio).
@Suite struct TraceSamplingTests {
  private static let parent = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7"

  private static func start(
    _ fields: [String: String], percentage: Double = 0, _ change: (inout TracingPolicy) -> Void = { _ in }, seed: UInt64 = 1
  ) throws -> TraceStart {
    var headers = HeaderBlock()
    for (name, value) in fields { headers.add(try #require(HeaderName(name)), value) }
    let service = CalledService(host: "collector.default.svc.cluster.local", port: 4317)
    var policy = TracingPolicy(receiver: TelemetryReceiver(service, .otlpGRPC))
    policy.samplingPercentage = percentage
    change(&policy)
    var random = SeededGenerator(seed: seed)
    return TraceSampling(policy).start(headers, random: &random)
  }

  private static func id(_ digits: String, _ reason: Character) -> [String: String] {
    ["x-request-id": "\(digits)-2a3b-\(reason)c4d-8e5f-001122334455"]
  }

  @Test func `a decision that was made before holds`() throws {
    for (flag, percentage) in [("01", 0.0), ("00", 100)] {
      let start = try Self.start(["traceparent": "\(Self.parent)-\(flag)"], percentage: percentage)
      #expect(start.isSampled == (flag == "01") && start.parent?.spanID == 0x00f0_67aa_0ba9_02b7 && start.reason == nil)
    }
    #expect(try Self.start(["x-b3-sampled": "0"], percentage: 100) == TraceStart(isSampled: false))
    let b3 = ["x-b3-traceid": "a3ce929d0e0e4736", "x-b3-spanid": "00f067aa0ba902b7"]
    #expect(try Self.start(b3.merging(["x-b3-sampled": "1"]) { $1 }).parent?.traceIDLow == 0xa3ce_929d_0e0e_4736)
    // Ids alone leave the decision to us.
    let undecided = try Self.start(b3, percentage: 100)
    #expect(undecided.isSampled && undecided.parent != nil && undecided.reason == .sampled)
    // Of both, the family that carries the context.
    let both = ["traceparent": "\(Self.parent)-01", "x-b3-sampled": "0"]
    #expect(try Self.start(both).isSampled)
    #expect(try !Self.start(both) { $0.propagation = .b3 }.isSampled)
  }

  @Test func `an invalid context begins a new trace`() throws {
    let start = try Self.start(["traceparent": "\(Self.parent.uppercased())-01"], percentage: 100)
    #expect(start == TraceStart(isSampled: true, reason: .sampled))
  }

  @Test func `a request's id carries the decision, and clients may force it`() throws {
    for (digit, reason) in [("9", TraceReason.sampled), ("a", .forcedByServer), ("b", .forcedByClient)]
      as [(Character, TraceReason)]
    {
      #expect(try Self.start(Self.id("00000000", digit)).reason == reason)
    }
    #expect(try !Self.start(Self.id("00000000", "4")).isSampled)
    #expect(try Self.start(["x-client-trace-id": "1"]).reason == .forcedByClient)
    #expect(try Self.start(["x-envoy-force-trace": "1"]).reason == .forcedByServer)
    #expect(try !Self.start(Self.id("00000000", "9")) { $0.decidesByRequestID = false }.isSampled)
  }

  @Test func `without a decision a share is sampled, and all proxies choose the same requests`() throws {
    // 0x63 is 99.
    #expect(try Self.start(Self.id("00000063", "4"), percentage: 1).isSampled)
    #expect(try !Self.start(Self.id("00000064", "4"), percentage: 1).isSampled)
    let drawn = try (0..<2_000).filter { try Self.start([:], percentage: 25, seed: $0).isSampled }.count
    #expect((400...600).contains(drawn))
  }

  @Test func `without a receiver nothing is sampled that was not before`() throws {
    #expect(try !Self.start([:], percentage: 100) { $0.receiver = nil }.isSampled)
    #expect(try Self.start(["traceparent": "\(Self.parent)-01"]) { $0.receiver = nil }.isSampled)
  }

  @Test func `the proxy that makes an id decides as those that read it`() throws {
    var policy = TracingPolicy(receiver: TelemetryReceiver(CalledService(host: "collector", port: 4317), .otlpGRPC))
    policy.samplingPercentage = 30
    var random = SeededGenerator(seed: 2)
    for _ in 0..<300 {
      let id = RequestID(using: &random)
      let own = TraceSampling(policy).start(HeaderBlock(), ownID: id, random: &random)
      #expect(try own == Self.start(["x-request-id": id.text], percentage: 30))
    }
  }

  @Test func `the context is written in the families that are asked for`() throws {
    let context = TraceContext(traceIDHigh: 1, traceIDLow: 2, spanID: 3, parentSpanID: 4, isSampled: true)
    func fields(_ propagation: TracingPolicy.Propagation, _ context: TraceContext) throws -> [String] {
      var headers = HeaderBlock()
      headers.add(try #require(HeaderName("x-b3-flags")), "1")
      headers.add(try #require(HeaderName("traceparent")), "old")
      context.write(to: &headers, propagation)
      var lines: [UInt8] = []
      headers.write(into: &lines)
      return String(decoding: lines, as: UTF8.self).split(separator: "\r\n").map(String.init).sorted()
    }
    let own = "00-00000000000000010000000000000002-0000000000000003"
    #expect(try fields(.w3c, context) == ["traceparent: \(own)-01", "x-b3-flags: 1"])
    #expect(
      try fields([.w3c, .b3], context) == [
        "traceparent: \(own)-01", "x-b3-flags: 1", "x-b3-parentspanid: 0000000000000004", "x-b3-sampled: 1",
        "x-b3-spanid: 0000000000000003",
        "x-b3-traceid: 00000000000000010000000000000002",
      ])
    #expect(try fields(.b3, context.unsampled) == ["traceparent: old", "x-b3-sampled: 0"])
    #expect(try fields([], context) == ["traceparent: old", "x-b3-flags: 1"])
  }

  @Test func `a request with the single header of B3 continues its trace, and hands on the new span in both forms`() throws {
    let told = "a3ce929d0e0e4736-00000000000000a1-d"
    let parent = try #require(try Self.start(["b3": told]).parent)
    #expect(try parent.isSampled && !Self.start(["b3": "0"], percentage: 100).isSampled)
    var headers = HeaderBlock()
    headers.add(try #require(HeaderName("b3")), told)
    TraceContext(traceIDHigh: 0, traceIDLow: parent.traceIDLow, spanID: 2, parentSpanID: parent.spanID, isSampled: true)
      .write(to: &headers, .b3)
    let written = [KnownHeader.b3, .b3TraceID, .b3Flags].map { name in headers.value(name).map { headers.text($0) } }
    #expect(written == ["a3ce929d0e0e4736-0000000000000002-d-00000000000000a1", "a3ce929d0e0e4736", "1"])
  }
}
