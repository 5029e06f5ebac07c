import Primitives

/// Decides whether to reject a change because it contains access controls that the mesh cannot enforce.
enum GuardAdmission {
  /// Returns the findings, except for unenforced access controls in objects that another controller serves, or that their
  /// Namespace declares as enforced elsewhere.
  static func findings(
    _ findings: [Finding], of objects: [MeshObject], among state: (ObjectKey) -> MeshObject?
  ) -> [Finding] {
    let others = Set(
      objects.filter { !$0.unenforcedGuards.isEmpty && $0.isOfAnotherController(among: state) }.map(\.key.description))
    return findings.filter { finding in
      if let name = finding.waivingNamespace {
        return state(ObjectKey(kind: .namespace, namespace: "", name: name))?.isEnforcedElsewhere != true
      }
      return finding.code != Finding.Code.unenforcedGuard || !others.contains(finding.object)
    }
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

  /// The objects that are stored as they are, apart from their labels, which Helm changes with each version of a chart.
  static func unchanged(among objects: [MeshObject], stored: (ObjectKey) -> MeshObject?) -> Set<ObjectKey> {
    func unlabelled(_ object: MeshObject) -> [UInt8] {
      JSONText.canonical(object.tree.putting(nil, at: ["metadata", "labels"]))
    }
    return Set(
      objects.filter { object in
        guard let old = stored(object.key) else { return false }
        return old == object || (old.meta.labels != object.meta.labels && unlabelled(old) == unlabelled(object))
      }.map(\.key))
  }

  /// Makes errors of unenforced access controls and of `sparesStored` findings. For unchanged objects they are warnings, so that
  /// an exported configuration can be applied again.
  static func findings(_ findings: [Finding], sparing unchanged: Set<ObjectKey>) -> [Finding] {
    func concerns(_ finding: Finding) -> Bool { finding.code == Finding.Code.unenforcedGuard || finding.sparesStored }
    guard findings.contains(where: concerns) else { return findings }
    let stored = Set(unchanged.map(\.description))
    var counts: [Finding.Severity: Int] = [:]
    return findings.compactMap { finding in
      guard concerns(finding) else { return finding }
      var finding = finding
      finding.severity = stored.contains(finding.object) ? .warning : .error
      counts[finding.severity, default: 0] += 1
      return counts[finding.severity, default: 0] <= ConfigLimits.findingsMax ? finding : nil
    }
  }
}
