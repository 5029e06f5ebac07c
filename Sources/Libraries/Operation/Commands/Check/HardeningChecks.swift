import AdminProtocol

/// Reports the security gaps that remain on this node. These are only warnings, since hardening is optional.
enum HardeningChecks {
  /// - Parameter others: of the node, whose notes name refused objects, too.
  static func added(to others: [CheckResult], _ client: AdminClient) -> [CheckResult] {
    // Ignore errors, since older nodes lack this admin endpoint.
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
      if finding.effect == .remains { return true }
      return finding.effect == .stops && report.hardened && !others.contains { $0.finding.hasPrefix(finding.subject + " ") }
    }
    return others + [state] + named.map { .warning(.rights, "\($0.subject): \($0.reason)", fix: $0.remedy) }
  }
}
