import Primitives
import Telemetry
import Testing

// W3C Trace Context level 1, B3, and compatibility 6.

private func parse(_ header: String) -> TraceContext? { TraceContext(traceparent: Array(header.utf8).span) }

private let valid = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"

@Test func `a traceparent is read and written alike`() throws {
  let context = try #require(parse(valid))
  #expect(context.traceIDText == "4bf92f3577b34da6a3ce929d0e0e4736")
  #expect(context.spanID == 0x00F0_67AA_0BA9_02B7)
  #expect(context.isSampled)
  var out: [UInt8] = []
  out.append(atMost: TraceContext.traceparentBytes, context.writeTraceparent)
  #expect(String(decoding: out, as: UTF8.self) == valid)
}

@Test(arguments: [
  "", "00", "ff-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01",
  "00-00000000000000000000000000000000-00f067aa0ba902b7-01",
  "00-4bf92f3577b34da6a3ce929d0e0e4736-0000000000000000-01", "00-4BF92F3577B34DA6A3CE929D0E0E4736-00f067aa0ba902b7-01",
  "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01-extra", "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-0",
  "00-4bf92f3577b34da6a3ce929d0e0e4736_00f067aa0ba902b7-01", "0g-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01",
  "01-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01x", "00-4bf92f3577b34da6a3ce929d0e0e473-00f067aa0ba902b7-010",
  "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-0G",
])
func `an invalid traceparent starts a new trace`(header: String) { #expect(parse(header) == nil) }

@Test func `a later version may be longer, and only the lowest flag is read`() {
  #expect(parse("01-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-02-more")?.isSampled == false)
  #expect(parse("cc-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-ff")?.isSampled == true)
}

@Test func `a child keeps the trace and names its parent`() throws {
  var random = SeededGenerator(seed: 1)
  let parent = try #require(parse(valid))
  let child = parent.child(using: &random)
  #expect(child.traceIDText == parent.traceIDText)
  #expect(child.parentSpanID == parent.spanID)
  #expect(child.spanID != parent.spanID)
  #expect(TraceContext(using: &random, isSampled: false).traceIDText.count == 32)
}

private func readB3(_ headers: [String: String]) -> B3Context { B3Context { headers[$0].map { Array($0.utf8) } } }

@Test func `B3 ids have 64 or 128 bits`() throws {
  func b3(_ trace: String, _ span: String) -> TraceContext? {
    readB3(["x-b3-traceid": trace, "x-b3-spanid": span]).parent(isSampled: true)
  }
  #expect(b3("a3ce929d0e0e4736", "00f067aa0ba902b7")?.traceIDText == "0000000000000000a3ce929d0e0e4736")
  #expect(b3("4bf92f3577b34da6a3ce929d0e0e4736", "00f067aa0ba902b7")?.traceIDText == "4bf92f3577b34da6a3ce929d0e0e4736")
  for trace in ["", "123", "0000000000000000", "zzce929d0e0e4736"] { #expect(b3(trace, "00f067aa0ba902b7") == nil) }
  #expect(b3("a3ce929d0e0e4736", "0000000000000000") == nil)
  let context = try #require(b3("a3ce929d0e0e4736", "00f067aa0ba902b7"))
  #expect(context.spanID == 0x00F0_67AA_0BA9_02B7 && context.parentSpanID == nil)
}

@Test func `an incoming B3 decision is honoured`() {
  func decision(_ sampled: String, _ flags: String = "") -> B3Context.Decision? {
    readB3(["x-b3-sampled": sampled, "x-b3-flags": flags]).decision
  }
  let found = [decision("1"), decision("true"), decision("0"), decision(""), decision("0", "1"), decision("1", "0")]
  #expect(found == [.accept, .accept, .deny, nil, .debug, .accept])
}

@Test func `the single header of B3 is read in each of its forms, before the others`() {
  let (ids, parent) = ("a3ce929d0e0e4736-00000000000000a1", "00000000000000b2")
  let others = ["x-b3-traceid": "00000000000000c3", "x-b3-spanid": "00000000000000d4", "x-b3-sampled": "0"]
  let forms: [(text: String, span: UInt64?, decision: B3Context.Decision?)] = [
    ("0", nil, .deny), ("1", nil, .accept), ("d", nil, .debug), (ids, 0xA1, nil), ("\(ids)-1", 0xA1, .accept),
    ("4bf92f3577b34da6\(ids)-d-\(parent)", 0xA1, .debug), ("\(ids)-0-\(parent)", 0xA1, .deny), ("\(ids)-\(parent)", 0xA1, nil),
  ]
  for (text, span, decision) in forms {
    let context = readB3(others.merging(["b3": text]) { $1 })
    #expect(context.parent(isSampled: true)?.spanID == span && context.decision == decision, "\(text)")
  }
  for malformed in ["", "2", "-", parent, "\(ids)-", "\(ids)-x", "\(ids)-1-2", "\(ids)-1-\(parent)-\(parent)", "1-1"] {
    #expect(readB3(others.merging(["b3": malformed]) { $1 }) == readB3(others), "\(malformed)")
  }
}

// MARK: Request ids

private func told(_ id: [UInt8]) -> TraceReason? { RequestID.reason(in: id.span) }

@Test func `a request id is a UUID whose version digit carries the trace decision`() {
  var random = SeededGenerator(seed: 2)
  var seen: Set<String> = []
  for reason in [TraceReason.notTraced, .sampled, .forcedByServer, .forcedByClient] {
    for _ in 0..<200 {
      let text = RequestID(using: &random, reason: reason).text
      let bytes = Array(text.utf8)
      #expect(bytes.count == 36)
      #expect([8, 13, 18, 23].allSatisfy { bytes[$0] == 0x2D })
      #expect(bytes[14] == reason.rawValue)
      #expect("89ab".utf8.contains(bytes[19]))
      #expect(told(bytes) == reason)
      seen.insert(text)
    }
  }
  #expect(seen.count == 800)
}

@Test func `the digit is 4 for not traced, 9 for sampled, a and b for forced`() {
  func reason(_ digit: String) -> TraceReason? {
    told(Array("0aa1f0c8-2a3b-\(digit)c4d-8e5f-001122334455".utf8))
  }
  #expect(
    reason("4") == .notTraced && reason("9") == .sampled && reason("a") == .forcedByServer && reason("B") == .forcedByClient)
  #expect(reason("1") == nil)
  #expect(told(Array("not a uuid".utf8)) == nil)
  #expect(told(Array("0aa1f0c8x2a3b-4c4d-8e5f-001122334455".utf8)) == nil)
}
