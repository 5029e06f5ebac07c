import AdminProtocol

/// Reports the security gaps that remain on this node. These are only warnings, since hardening is optional.
enum HardeningChecks {
  /// - Parameter others: the node's earlier results. An object that they already report is not reported again.
  static func added(to others: [CheckResult], _ client: AdminClient) -> [CheckResult] {
    let report: HardeningReport
    do { report = try client.call(AdminAPI.hardening, query: "scope=node") } catch {
      return others + [.skipped(.rights, "it is unknown whether the cluster is hardened: \(error)", fix: "check again")]
    }
    let state: CheckResult =
      report.hardened
      ? .ok(.rights, "the cluster is hardened")
      : .warning(
        .rights, "the cluster is not hardened",
        why: report.findings.filter { $0.effect == .closes }.prefix(CheckLimits.openFindingsShown)
          .map { "\($0.subject): \($0.reason)" }.joined(separator: "; "),
        fix: "mesh-node cluster harden")
    let shownFindings = report.findings.filter { finding in
      if finding.effect == .remains { return true }
      // In a hardened cluster, `stops` means that something is refused now.
      let isRefusedNow: Bool = finding.effect == .stops && report.hardened
      let isAlreadyReported: Bool = others.contains { $0.finding.hasPrefix(finding.subject + " ") }
      return isRefusedNow && !isAlreadyReported
    }
    return others + [state] + shownFindings.map { .warning(.rights, "\($0.subject): \($0.reason)", fix: $0.remedy) }
  }
}
