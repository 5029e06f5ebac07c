import AdminProtocol
import Primitives

extension Command {
  static let harden = Command(
    "harden", .security, scope: .cluster, summary: "preview or turn on the hardened mode of the cluster",
    discussion: """
      In a hardened cluster, only a workload's own user can use its local ports. Configuration objects need permission in the
      cluster file to refer to files, sockets and local addresses, or to run scripts.

      Without an option, nothing changes: every node reports what is open and what would stop working. Follow the remedies
      until nothing would stop, then repeat the command with --yes. No node restarts.

      The exit code is 79 if something would stop or a node did not answer, and 1 if --yes or --undo fails.
      """,
    examples: ["mesh-node cluster harden", "mesh-node cluster harden --yes"],
    options: [
      .flag("yes", "harden the cluster, and wait until all live nodes enforce it"),
      .flag("undo", "turn the hardened mode off again"),
    ]
  ) { arguments in
    let hardens = arguments.flag("yes")
    let opens = arguments.flag("undo")
    if hardens, opens { throw UsageError("--yes hardens the cluster and --undo opens it; give one of them") }
    let client = try AdminClient(arguments)
    let format = try arguments.format
    let route = if hardens { AdminAPI.harden } else if opens { AdminAPI.undoHardening } else { AdminAPI.hardening }
    let report = try client.call(route, timeout: .seconds(120))
    try show(report, as: format) { opens ? ["The cluster is not hardened."] : $0.lines }
    if hardens || opens { return .done }
    return report.missing.isEmpty && !report.stopsAnything ? .done : .found
  }
}

extension HardeningReport {
  fileprivate var stopsAnything: Bool { findings.contains { $0.effect == .stops } }

  fileprivate var lines: [String] {
    let stopping = section(hardened ? "Refused:" : "Would stop working:", .stops)
    let remaining = section(hardened ? "Still open:" : "Stays open:", .remains)
    let unjudged: [String] =
      missing.isEmpty
      ? [] : [Terminal.styled("Not judged:", .bold)] + missing.map { Terminal.clean("  \($0.name) \($0.problem)") }
    let sections = [section("Open now, closed by hardening:", .closes), stopping, remaining, unjudged]
    return sections.filter { !$0.isEmpty }.flatMap { $0 + [""] } + conclusion
  }

  private var conclusion: [String] {
    // A remedy that begins with a quotation mark is a key of the cluster file.
    let needsFileKeys = findings.contains { $0.effect == .stops && $0.remedy?.hasPrefix("\"") == true }
    let advice =
      needsFileKeys ? ["Keys go into the cluster file of every node; a node reads them at: mesh-node node reload"] : []
    if hardened {
      return advice + ["The cluster is hardened." + (stopsAnything ? " To open it again: mesh-node cluster harden --undo" : "")]
    }
    let next =
      if !blockedBy.isEmpty {
        "It cannot be hardened without \(Terminal.clean(blockedBy.joined(separator: ", ")))."
      } else if stopsAnything {
        "Follow the remedies first, or accept the loss: mesh-node cluster harden --yes"
      } else {
        "Nothing that it runs now would stop. To harden it: mesh-node cluster harden --yes"
      }
    return advice + ["The cluster is not hardened. \(next)"]
  }

  private func section(_ title: String, _ effect: HardeningFinding.Effect) -> [String] {
    let lines = findings.filter { $0.effect == effect }.flatMap { finding in
      let nodes = finding.nodes.listed(atMost: CommandLineLimits.namedNodesMax)
      return ["  \(finding.subject): \(finding.reason) (on \(nodes))"]
        + (finding.remedy.map { ["      \(effect == .remains ? "to close it" : "to keep it"): \($0)"] } ?? [])
    }
    return lines.isEmpty ? [] : [Terminal.styled(title, .bold)] + lines.map(Terminal.clean)
  }
}
