/// Which unenforced guards refuse a change.
enum GuardAdmission {
  /// Without the guards of objects that another controller serves.
  static func findings(
    _ findings: [Finding], of objects: [MeshObject], among classes: (ObjectKey) -> MeshObject?
  ) -> [Finding] {
    let others = Set(
      objects.filter { !$0.unenforcedGuards.isEmpty && $0.isOfAnotherController(among: classes) }.map(\.key.description))
    return others.isEmpty
      ? findings : findings.filter { $0.code != Finding.Code.unenforcedGuard || !others.contains($0.object) }
  }

  /// The guards of an object that is stored as it is written are warnings: it must not keep an export from being applied again.
  static func findings(_ findings: [Finding], of changes: [Plan.Change]) -> [Finding] {
    let stored = Set(changes.filter { $0.action == .unchanged && !$0.object.unenforcedGuards.isEmpty }.map(\.key.description))
    var counts: [Finding.Severity: Int] = [:]
    return findings.compactMap { finding in
      guard finding.code == Finding.Code.unenforcedGuard else { return finding }
      var finding = finding
      if stored.contains(finding.object) { finding.severity = .warning }
      counts[finding.severity, default: 0] += 1
      return counts[finding.severity, default: 0] <= ConfigLimits.findingsMax ? finding : nil
    }
  }
}
