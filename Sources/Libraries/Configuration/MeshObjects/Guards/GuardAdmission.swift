/// Decides whether to reject a change because it contains access controls that the mesh cannot enforce.
enum GuardAdmission {
  /// Returns the findings, except for unenforced access controls in objects that another controller serves.
  static func findings(
    _ findings: [Finding], of objects: [MeshObject], among classes: (ObjectKey) -> MeshObject?
  ) -> [Finding] {
    let others = Set(
      objects.filter { !$0.unenforcedGuards.isEmpty && $0.isOfAnotherController(among: classes) }.map(\.key.description))
    return others.isEmpty
      ? findings : findings.filter { $0.code != Finding.Code.unenforcedGuard || !others.contains($0.object) }
  }

  /// Reports unenforced access controls in stored objects that the mesh starts serving because it takes over their class.
  ///
  /// - Parameter state: the configuration after the change.
  static func adopted(by changes: [Plan.Change], in state: ConfigurationIndex) -> [Finding] {
    let changed = Set(changes.filter { $0.action != .unchanged }.map(\.key))
    let adopted = changed.contains(AdoptedClasses.key) ? AdoptedClasses(state[AdoptedClasses.key]?.object).names : []
    guard !adopted.isEmpty || changed.contains(where: { $0.kind == .ingressClass || $0.kind == .gatewayClass }) else {
      return []
    }
    return state.all.map(\.object).compactMap { object -> Finding? in
      guard let first = object.unenforcedGuards.first, !changed.contains(object.key), let name = object.classKey,
        changed.contains(name) || adopted.contains(name.name), !object.isOfAnotherController(among: { state[$0]?.object })
      else { return nil }
      return Finding(
        severity: .error, code: Finding.Code.unenforcedGuard, object: name.description, path: .spec,
        reason: "the mesh would serve \(object.key), where \(first.reason)", hint: first.hint)
    }
  }

  /// For unchanged objects, downgrades unenforced access controls and `sparesStored` errors to warnings, so that an exported
  /// configuration can be applied again.
  static func findings(_ findings: [Finding], of changes: [Plan.Change]) -> [Finding] {
    func concerns(_ finding: Finding) -> Bool { finding.code == Finding.Code.unenforcedGuard || finding.sparesStored }
    guard findings.contains(where: concerns) else { return findings }
    let stored = Set(changes.filter { $0.action == .unchanged }.map(\.key.description))
    var counts: [Finding.Severity: Int] = [:]
    return findings.compactMap { finding in
      guard concerns(finding) else { return finding }
      var finding = finding
      if stored.contains(finding.object) { finding.severity = .warning }
      counts[finding.severity, default: 0] += 1
      return counts[finding.severity, default: 0] <= ConfigLimits.findingsMax ? finding : nil
    }
  }
}
