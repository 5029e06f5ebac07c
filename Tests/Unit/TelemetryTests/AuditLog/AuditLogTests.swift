import Primitives
import Testing

@testable import Telemetry

/// What is written down, and how much of it.
@Suite struct AuditLogTests {
  private static let limits = JSONValue.Limits(bytes: 1 << 20, depth: 4, values: 100)

  @Test func `a line is one object in the order of what is added`() {
    var line = AuditLine("request", on: "n1", atMilliseconds: 1_766_600_000_123)
    line.add("decision", "denied")
    line.add("user", "")
    line.add("rule", 3)
    line.add("objects", [["kind": "Gateway", "namespace": "", "name": "a"], ["kind": "Sidecar"]])
    #expect(
      String(decoding: line.written, as: UTF8.self)
        == #"{"time":"2025-12-24T18:13:20.123Z","node":"n1","event":"request","decision":"denied","rule":3,"#
        + #""objects":[{"kind":"Gateway","name":"a"},{"kind":"Sidecar"}]}"# + "\n")
  }

  @Test(arguments: ["a\nb", "\"},{\"decision\":\"allowed", "\\", "\u{1B}[2J", "\u{202E}abc", "ä€😀", "\u{2028}"])
  func `what a client sends stays text`(text: String) throws {
    var line = AuditLine("request", on: "n1", atMilliseconds: 0)
    line.add("path", Array(text.utf8))
    let written = line.written
    #expect(written.count { $0 == 0x0A } == 1 && written.last == 0x0A && !written.contains(0x1B))
    let value = try JSONValue(parsing: Array(written.dropLast()), limits: Self.limits)
    #expect(value["path"]?.string == text && value["decision"] == nil)
  }

  @Test func `bytes that are no text are replaced, and long ones cut off`() throws {
    var line = AuditLine("request", on: "n1", atMilliseconds: 0)
    line.add("path", [0x2F, 0xFF, 0x61])
    line.add("authority", [UInt8](repeating: 0x61, count: 100_000))
    let value = try JSONValue(parsing: Array(line.written.dropLast()), limits: Self.limits)
    #expect(value["path"]?.string == "/\u{FFFD}a")
    #expect(value["authority"]?.string?.utf8.count == TelemetryLimits.accessLogFieldBytesMax)
  }

  @Test func `a flood leaves a burst, then so many lines a second, and the rest is counted`() {
    var budget = AuditBudget(burst: 100)
    var written = 0
    // A thousand calls a second for ten seconds.
    for number in 0..<10_000 {
      if budget.admits(at: Instant.zero + .milliseconds(1000 + number), perSecond: 10) { written += 1 }
    }
    #expect((195...205).contains(written))
    #expect(budget.takeLeftOut() == UInt64(10_000 - written) && budget.takeLeftOut() == 0)
    var later = 0
    for _ in 0..<1000 where budget.admits(at: Instant.zero + .seconds(3600), perSecond: 10) { later += 1 }
    #expect(later == 100)
  }
}
