import AdminProtocol
import Networking
import Primitives
import Problems

/// The problems that the node and the mesh know of, as lines of `check`.
enum ProblemChecks {
  /// Only problems that break calls at this node fail the check. Ports and access controls are checked separately.
  static func ofNode(_ status: NodeStatus) -> [CheckResult] {
    let current = status.problems.filter { !FirewallChecks.refutes($0) }
    let results = current.filter { ![.openGuard, .missingPrivileges].contains($0.code) }.map { problem in
      var line = result(problem)
      if problem.code == .strangerOnPort { line.consequence = strangers(at: status) }
      return line
    }
    guard status.members.alive > 1, !results.contains(where: { $0.area == .clock }) else { return results }
    return results + [.ok(.clock, "the clocks of the linked nodes agree with this one")]
  }

  static func result(_ problem: Problem) -> CheckResult {
    let fails = problem.severity >= .error && problem.scope == .node && problem.code != .portInUse
    return CheckResult(
      area: area(of: problem.code), outcome: fails ? .error : .warning, finding: problem.text, remedy: problem.remedy
    )
    .coded(problem.code)
  }

  /// Adds the other problems in `top` as warnings, so that checking this host does not fail because of another host.
  static func addingMesh(to results: [CheckResult], _ client: AdminClient, _ status: NodeStatus) -> [CheckResult] {
    // A worker node may not read other nodes' reports.
    guard status.nodeClass != "worker", let problems = try? client.call(AdminAPI.traffic).problems else { return results }
    // This host's checks word these problems differently than `top` does, so the code alone shows a duplicate.
    let matchedByCode = Set(
      [Problem.Code.noQuorum, .nodeDown, .nodeRefused, .nodeLagging, .singleVoter, .openGuard].map(\.rawValue))
    let notYetListed = problems.filter { problem in
      !results.contains {
        $0.code == problem.code && (matchedByCode.contains(problem.code) || problem.message.hasSuffix($0.finding))
      }
    }
    let isSkewed = notYetListed.contains { $0.code == Problem.Code.clockSkew.rawValue }
    var kept = results
    if isSkewed { kept.removeAll { $0.area == .clock && $0.outcome == .ok } }
    return kept
      + notYetListed.map { CheckResult(area: .mesh, outcome: .warning, finding: $0.message, remedy: $0.remedy, code: $0.code) }
  }

  /// Names the other processes that hold the ports. The node cannot, since only root sees other users' processes.
  private static func strangers(at status: NodeStatus) -> String? {
    let ports = Set(status.stoppedUnits.flatMap(\.ports))
    let found = Dictionary(
      grouping: ProcessSockets.all.filter {
        $0.tcp.contains { $0.state == .listening && $0.local.port.map(ports.contains) == true }
      }, by: \.command)
    let names = found.sorted { $0.key < $1.key }.map { "\($0.key) (process \($0.value.map(\.pid).min() ?? 0))" }
    guard !names.isEmpty else { return nil }
    return "\(names.joined(separator: ", ")) was not started by the unit, or has outlived it, so its own calls have no identity"
  }

  private static func area(of code: Problem.Code) -> CheckResult.Area {
    switch code {
    case .clockSkew: .clock
    case .gossipFailure: .peers
    case .attachedContainer, .openPort: .ports
    case .captureBlocked, .clientAddress: .firewall
    default: .node
    }
  }
}
