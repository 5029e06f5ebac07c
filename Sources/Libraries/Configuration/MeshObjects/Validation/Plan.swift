import Primitives

/// The effect that a change set would have on the current configuration, with all validation findings.
public struct Plan: Sendable {
  public enum Action: String, Sendable, Hashable, Codable {
    case created, updated, unchanged, deleted
  }
  public struct Change: Sendable, Hashable {
    public let action: Action
    public let key: ObjectKey
    /// The object as it will be; for deletions as it was.
    public let object: MeshObject
    /// Lines of the object's YAML, each led by `+`, `-` or a blank; empty unless created, updated or deleted.
    public let difference: [String]
  }

  /// The changes, sorted by object key.
  public let changes: [Change]
  /// Findings of the change set and of the state it leads to.
  public let findings: [Finding]
  public var hasErrors: Bool { findings.hasErrors }

  /// Plans to apply `changeSet` over `current`.
  public init(applying changeSet: ChangeSet, to current: [StoredObject], settings: ReferenceRules.Settings) {
    var index = ConfigurationIndex(current, domain: settings.domain)
    self.init(applying: changeSet, to: &index, settings: settings)
  }

  /// Plans to apply `changeSet` over a state, which is left as it was.
  public init(applying changeSet: ChangeSet, to state: inout ConfigurationIndex, settings: ReferenceRules.Settings) {
    var redactionErrors: [Finding] = []
    changes = changeSet.objects.sorted { $0.key < $1.key }.map { object in
      if object.isSealed {
        // A redacted export is being applied again, so keep the stored values.
        if let old = state[object.key]?.object {
          return Change(action: .unchanged, key: object.key, object: old, difference: [])
        }
        redactionErrors.append(
          Finding(
            severity: .error, code: Finding.Code.schema, source: changeSet.places[object.key]?.source ?? "",
            position: changeSet.places[object.key]?.document.position, object: object.key.description, path: .root / "data",
            reason: "the values were left out when this was printed", hint: "write them, in base64"))
      }
      guard let old = state[object.key]?.object else {
        return Change(action: .created, key: object.key, object: object, difference: LineDifference.lines("", object.yaml))
      }
      if old == object { return Change(action: .unchanged, key: object.key, object: object, difference: []) }
      let lines = LineDifference.lines(old.yaml, object.yaml)
      return Change(action: .updated, key: object.key, object: object, difference: lines)
    }
    let planned = changes
    let excess = state.excess(of: changeSet)
    let copied = CopiedLabels(settings.gatewaySites, before: state)
    let replaced = changeSet.objects.compactMap { state[$0.key] }
    let broken = BrokenReferences(excess.isEmpty ? planned : [], before: state, settings)
    let unchanged = GuardAdmission.unchanged(among: planned.map(\.object)) { state[$0]?.object }
    // An unchanged access control counts as stored, so that the rest of the change cannot open a gap in it.
    let changed = planned.map(\.key).filter { !unchanged.contains($0) || !GuardCoverage.guardKinds.contains($0.kind) }
    var gaps: [GuardGap] = []
    // `copied`, `replaced` and `broken` have noted the state before the change. The checks below see the state after it.
    let ofChange: [Finding] = state.trying(changeSet.objects) { next in
      let documentFindings =
        GuardAdmission.findings(changeSet.findings, of: changeSet.objects) { next[$0]?.object }
        + GuardAdmission.adopted(by: planned, in: next)
      // Stop if the change exceeds the budget: cross-object rules do work for each pair of items.
      guard excess.isEmpty else {
        return GuardAdmission.findings(documentFindings, sparing: unchanged) + redactionErrors + excess
      }
      let found =
        GuardAdmission.findings(
          documentFindings + redactionErrors + ReferenceRules.check(changeSet, in: next, settings: settings), sparing: unchanged
        )
        + TeamRules.findings(of: changeSet.objects, replacing: replaced, in: next, settings) { changeSet.places[$0] }
      gaps = GuardCoverage.gaps(ofGuardsBeside: changed, in: next, settings)
      let analyzed = ChangeAnalysis(changeSet, in: next, settings: settings).findings(besides: found)
      let all = found + copied.findings(after: changeSet, in: next) + analyzed + broken.findings(after: next)
      return TeamRules.withoutOthersNames(all, of: changeSet.objects, in: next, settings)
    }
    // A team's access control never blocks the change of another namespace.
    let opened: [Finding] = GuardCoverage(state, settings: settings).findings(ofNew: gaps) { key in
      !settings.teams.contains(key.namespace) || changed.contains { $0.namespace == key.namespace }
    }
    let told: Set<[String]> = Set(opened.map { [$0.object, $0.reason] })
    findings = ofChange.filter { !told.contains([$0.object, $0.reason]) } + opened
  }

  /// Plans to delete `keys`; a key that does not exist is an error, and so is one that others still need.
  public init(deleting keys: [ObjectKey], from current: [StoredObject], settings: ReferenceRules.Settings) {
    var index = ConfigurationIndex(current, domain: settings.domain)
    self.init(deleting: keys, from: &index, settings: settings)
  }

  /// Plans to delete `keys` from a state, which is left as it was.
  public init(deleting keys: [ObjectKey], from state: inout ConfigurationIndex, settings: ReferenceRules.Settings) {
    var findings: [Finding] = []
    changes = Set(keys).sorted().compactMap { key in
      guard let object = state[key]?.object else {
        findings.append(
          Finding(
            severity: .error, code: Finding.Code.referenceNotFound, object: key.description, reason: "not found",
            hint: "`mesh-node get \(key.kind.rawValue.lowercased()) -A` lists what exists"))
        return nil
      }
      return Change(action: .deleted, key: key, object: object, difference: LineDifference.lines(object.yaml, ""))
    }
    let broken = BrokenReferences(changes, before: state, settings)
    var gaps: [GuardGap] = []
    findings += state.trying([], without: changes.map(\.key)) { next -> [Finding] in
      gaps = GuardCoverage.gaps(ofGuardsBeside: keys, in: next, settings)
      return broken.findings(after: next)
    }
    self.findings = findings + GuardCoverage(state, settings: settings).findings(ofNew: gaps) { _ in false }
  }
}

/// A line diff for texts of some hundred lines.
public enum LineDifference {
  /// Above this many lines the texts are shown whole: removed, then added.
  private static let linesMax: Int = 2_000

  public static func lines(_ old: String, _ new: String) -> [String] {
    let a = old.utf8.split(separator: ASCII.newline).map { String(Substring($0)) }
    let b = new.utf8.split(separator: ASCII.newline).map { String(Substring($0)) }
    guard !a.isEmpty, !b.isEmpty, max(a.count, b.count) <= linesMax else { return a.map { "-\($0)" } + b.map { "+\($0)" } }
    let difference = b.difference(from: a)
    var before = a.map { " \($0)" }[...]
    var after = b.map { " \($0)" }
    for case .remove(let offset, let line, _) in difference { before[offset] = "-\(line)" }
    for case .insert(let offset, let line, _) in difference { after[offset] = "+\(line)" }
    // Merge the two marked texts: each line of the new text is preceded by the lines that were removed before it.
    return after.flatMap { line in
      let removed = before.prefix { $0.utf8.first != ASCII.space }
      before = before.dropFirst(removed.count + (line.utf8.first == ASCII.space ? 1 : 0))
      return removed + [line]
    } + before
  }
}
