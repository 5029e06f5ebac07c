import FoundationEssentials
import Problems
import TestSupport
import Testing

/// Each problem code is explained in the manual, and a ring makes it happen.
@Suite struct ProblemCodesTests {
  private static let page = Repository.root.appending(path: "docs/tasks/troubleshooting.md")
  private static let head = "| code | level | meaning | remedy |\n|---|---|---|---|\n"

  private static var table: String {
    Problem.Code.allCases.map { code in
      let level = code.entry.severity == .notReady ? "not ready" : code.entry.severity.rawValue
      return "| `\(code.rawValue)` | \(level) | \(code.entry.meaning) | \(code.entry.advice) |"
    }.joined(separator: "\n")
  }

  @Test func `the troubleshooting page has the entry of each code`() throws {
    let text = try String(contentsOf: Self.page, encoding: .utf8)
    let start = try #require(text.firstRange(of: Self.head)).upperBound
    let end = try #require(text[start...].firstRange(of: "\n\n")).lowerBound
    if ProcessInfo.processInfo.environment["MESH_REWRITE_PROBLEMS"] != nil {
      return try (text[..<start] + Self.table + text[end...]).write(to: Self.page, atomically: true, encoding: .utf8)
    }
    #expect(text[start..<end] == Self.table, "write it anew: MESH_REWRITE_PROBLEMS=1 make unit T=Tidy CASE=troubleshooting")
  }

  @Test func `each code that top can show has a fault in the ring`() throws {
    let ring = try String(contentsOf: Repository.root.appending(path: "Tests/Processes/harness/faults.py"), encoding: .utf8)
    // Every start and stop has the first two, and only another version reports the third.
    let shown = Problem.Code.allCases.filter { $0.entry.severity > .info && ![.starting, .stopping, .other].contains($0) }
    // These need a host with systemd.
    let onHosts = [Problem.Code.strangerOnPort: "stateful", .maintenance: "stateful", .attachedContainer: "engines"]
    for (code, name) in onHosts {
      let file = Repository.root.appending(path: "Tests/Processes/rings/test_\(name).py")
      #expect(try String(contentsOf: file, encoding: .utf8).contains("\"\(code.rawValue)\" in problems("))
    }
    #expect(Set(shown.filter { !ring.contains("@fault(\"\($0.rawValue)\"") }) == Set(onHosts.keys))
    #expect(ring.split(separator: "\n").count { $0.hasPrefix("@fault(") } >= 40)
  }
}
