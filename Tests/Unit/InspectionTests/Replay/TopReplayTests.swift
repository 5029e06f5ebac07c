import Problems
import Telemetry
import Testing

@testable import Inspection

/// Judges anew what the nodes have reported in each scene of the ring `diagnosis`.
@Suite struct TopReplayTests {
  private struct Scene: Decodable {
    /// The patterns of `Fault` in diagnosis_faults.py.
    struct Fault: Decodable {
      let right: [String]
      let wrong: String
      let below: [String]
      let then: [String]
    }

    /// Nil for a healthy scene.
    let fault: Fault?
    let mayWarn: Bool?
    let services: [String]
    let looks: [HealthEvidence]
  }

  private static let names = SceneRecord.names(in: "top")

  @Test func `the scenes are there`() { #expect(Self.names.count >= 60) }

  @Test(arguments: names) func `a scene is right, also beside much other traffic and with other names`(name: String) throws {
    let record = try SceneRecord(name, in: "top")
    let scene: Scene = try record.decoded()
    let names = Self.otherNames(for: scene.services)
    let renamed: Scene = try record.decoded(renaming: names)
    let ownNames = Dictionary(uniqueKeysWithValues: names.map { ($1, $0) })
    #expect(!scene.looks.isEmpty)
    for (look, renamedLook) in zip(scene.looks, renamed.looks) {
      try check(lines(of: look), scene, "as recorded")
      try check(lines(of: look.besideHealthyTraffic), scene, "beside other traffic")
      try check(lines(of: renamedLook).map { $0.replacingWords(ownNames) }, scene, "renamed")
    }
  }

  /// Names that sort the other way round.
  private static func otherNames(for services: [String]) -> [String: String] {
    let words = Set(services.map { String($0.prefix { $0 != "." && $0 != "-" }) }).sorted()
    return Dictionary(uniqueKeysWithValues: words.enumerated().map { ($1, "name\(99 - $0)") })
  }

  /// One for each problem, with its consequences, as `top` prints them.
  private func lines(of look: HealthEvidence) -> [String] {
    look.health.problems.map { problem in
      let line = "\(problem.level == .failing ? "error" : "warning"): \(problem.text); \(problem.remedy ?? "")"
      return ([line] + problem.consequences.map { "  as a result: \($0.text)" }).joined(separator: "\n")
    }
  }

  private func check(_ problems: [String], _ scene: Scene, _ how: String) throws {
    let said: Comment = "\(how):\n\(problems.joined(separator: "\n"))"
    guard let fault = scene.fault else {
      return #expect(problems.allSatisfy { scene.mayWarn == true && $0.hasPrefix("warning") }, said)
    }
    func has(_ pattern: String, in text: String) throws -> Bool { try text.contains(Regex(pattern).wordBoundaryKind(.simple)) }
    let first = problems.first ?? ""
    let line = String(first.prefix { $0 != "\n" })
    let later = problems.dropFirst().map { $0.prefix { $0 != "\n" } }.joined(separator: "\n")
    let wanted = fault.right.map { ($0, line) } + fault.below.map { ($0, first) } + fault.then.map { ($0, later) }
    let missing = try wanted.filter { try !has($0, in: $1) }.map(\.0)
    let isWrong = try has(fault.wrong, in: line)
    #expect(missing == [] && !isWrong, said)
  }
}

extension HealthEvidence {
  /// With ten times as many calls to a service of their own, through the same gateways and between the same nodes.
  fileprivate var besideHealthyTraffic: HealthEvidence {
    let rows = facts.breakdown.rows
    let nodes = Set(rows.flatMap { [$0.source.fromNode, $0.source.toNode] }).subtracting([""]).sorted()
    let callers = services.map(\.party).filter { $0.kind == .gateway } + [CallParty(id: "default/visitor")]
    let sources = callers.flatMap { caller in
      (nodes.isEmpty ? ["n1"] : nodes).map { node in
        var source = CalledMesh.source("visitor", "bystander", replica: "bystander-\(node)", to: node)
        source.caller = caller
        return source
      }
    }
    let eachStep = 10 * max(20, calls.reduce(0) { $0 + $1.numbers.minute.requests } / 6) / UInt64(sources.count)
    let (step, elapsed) = CallSeriesSteps.step(at: facts.now)
    var mesh = CalledMesh(step: step - 10)
    mesh.steps(9) { for source in sources { $0.call(source, eachStep) } }
    mesh.steps(1) { for source in sources { $0.call(source, UInt64(Double(eachStep) * elapsed / 10)) } }
    var sum = self
    sum.calls += mesh.evidence.calls
    let added = mesh.breakdown(of: Set(rows.map(\.source.called.id)).sorted())
    sum.facts.breakdown.rows += added.rows
    sum.facts.breakdown.usual.merge(added.usual) { $0.adding($1) }
    return sum
  }
}
