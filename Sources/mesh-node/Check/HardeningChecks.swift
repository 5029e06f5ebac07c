import Admin

/// Names what is still open on this node. Only warnings: a cluster that is not hardened works as it always did.
enum HardeningChecks {
  /// - Parameter others: of the node, whose notes name refused objects, too.
  static func added(to others: [CheckResult], _ client: AdminClient) -> [CheckResult] {
    // Earlier versions do not have the route.
    guard let report = try? client.call(AdminAPI.hardening, query: "scope=node") else { return others }
    let state: CheckResult =
      report.hardened
      ? .ok(.rights, "the cluster is hardened")
      : .warning(
        .rights, "the cluster is not hardened",
        why: report.findings.filter { $0.effect == .closes }.prefix(CheckLimits.openFindingsShown)
          .map { "\($0.subject): \($0.reason)" }.joined(separator: "; "),
        fix: "mesh-node cluster harden")
    let named = report.findings.filter { finding in
      finding.effect == .remains
        || finding.effect == .stops && report.hardened && !others.contains { $0.finding.hasPrefix(finding.subject + " ") }
    }
    return others + [state] + named.map { .warning(.rights, "\($0.subject): \($0.reason)", fix: $0.remedy) }
  }
}
