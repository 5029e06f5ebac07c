import Problems

/// One line of `mesh-node check`.
struct CheckResult: Encodable {
  enum Area: String, Encodable, CaseIterable {
    case kernel, rights, node, ports, peers, firewall, dns, clock, certificates, identities, resources, mesh
  }

  enum Outcome: String, Encodable { case ok, skipped, warning, error }

  var area: Area
  var outcome: Outcome
  var finding: String
  /// Why it matters.
  var consequence: String?
  var remedy: String?
  /// The problem code, if the finding is one that `top` and `mesh_problems` also report.
  var code: String?

  static func ok(_ area: Area, _ finding: String) -> CheckResult { CheckResult(area: area, outcome: .ok, finding: finding) }

  static func skipped(_ area: Area, _ finding: String, fix: String) -> CheckResult {
    CheckResult(area: area, outcome: .skipped, finding: finding, remedy: fix)
  }

  static func warning(_ area: Area, _ finding: String, why: String? = nil, fix: String? = nil) -> CheckResult {
    CheckResult(area: area, outcome: .warning, finding: finding, consequence: why, remedy: fix)
  }

  static func error(_ area: Area, _ finding: String, why: String, fix: String?) -> CheckResult {
    CheckResult(area: area, outcome: .error, finding: finding, consequence: why, remedy: fix)
  }

  func coded(_ code: Problem.Code) -> CheckResult {
    var result = self
    result.code = code.rawValue
    return result
  }

  /// Formats the results by area, followed by a summary.
  static func report(_ results: [CheckResult], listsPasses: Bool) -> [String] {
    let sections = Area.allCases.flatMap { area -> [String] in
      let lines = results.filter { $0.area == area && (listsPasses || $0.outcome != .ok) }.flatMap(\.lines)
      return lines.isEmpty ? [] : [Terminal.styled(area.rawValue, .bold)] + lines
    }
    func count(_ outcome: Outcome) -> Int { results.count { $0.outcome == outcome } }
    let sum = "\(count(.ok)) passed, \(count(.warning)) with a warning, \(count(.error)) failed"
    let lastLine = listsPasses ? sum : "\(sum); --verbose lists them all"
    return sections.isEmpty ? [lastLine] : sections + ["", lastLine]
  }

  private var lines: [String] {
    let mark =
      switch outcome {
      case .ok: Terminal.styled("✓", .green)
      case .skipped: Terminal.styled("-", .dim)
      case .warning: Terminal.styled("!", .yellow)
      case .error: Terminal.styled("✗", .red)
      }
    func clean(_ text: String) -> String { Terminal.clean(text.split(separator: "\n").joined(separator: "; ")) }
    let details = [consequence.map { "why: \($0)" }, remedy.map { "fix: \($0)" }].compactMap(\.self)
    return ["  \(mark) \(clean(finding))"] + details.map { "      \(clean($0))" }
  }
}
