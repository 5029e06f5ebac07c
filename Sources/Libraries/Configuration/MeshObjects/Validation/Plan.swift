import Primitives

/// What applying a change set would do to the configuration in force, and every reason not to.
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

  /// In the order of keys.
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
    var problems: [Finding] = []
    changes = changeSet.objects.sorted { $0.key < $1.key }.map { object in
      if object.isSealed {
        // An export that is applied again: the values in force stay.
        if let old = state[object.key]?.object {
          return Change(action: .unchanged, key: object.key, object: old, difference: [])
        }
        problems.append(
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
    let broken = BrokenRoutes(excess.isEmpty ? planned : [], before: state, settings)
    var gaps: [GuardGap] = []
    let ofChange: [Finding] = state.trying(changeSet.objects) { next in
      let own =
        GuardAdmission.findings(changeSet.findings, of: changeSet.objects) { next[$0]?.object }
        + GuardAdmission.adopted(by: planned, in: next)
      // Rules between objects do work for each pair of their items, too.
      guard excess.isEmpty else { return GuardAdmission.findings(own, of: planned) + problems + excess }
      let found =
        GuardAdmission.findings(own, of: planned) + problems + ReferenceRules.check(changeSet, in: next, settings: settings)
        + TeamRules.findings(of: changeSet.objects, replacing: replaced, in: next, settings) { changeSet.places[$0] }
      gaps = GuardCoverage.gaps(ofGuardsBeside: planned.map(\.key), in: next, settings)
      let analyzed = ChangeAnalysis(changeSet, in: next, settings: settings).findings(besides: found)
      let all = found + copied.findings(after: changeSet, in: next) + analyzed + broken.findings(after: next)
      return TeamRules.withoutOthersNames(all, of: changeSet.objects, in: next, settings)
    }
    findings = ofChange + GuardCoverage(state, settings: settings).findings(ofNew: gaps)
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
    let gone = Set(keys)
    let concerned = changes.reduce(into: Set<ObjectKey>()) { $0.formUnion(state.concerned(by: $1.object)) }
    let rest = concerned.subtracting(gone).sorted()
    let before = Set(ReferenceRules.problems(of: rest, in: state, settings))
    let broken = BrokenRoutes(changes, before: state, settings)
    var gaps: [GuardGap] = []
    findings += state.trying([], without: gone.sorted()) { next -> [Finding] in
      gaps = GuardCoverage.gaps(ofGuardsBeside: keys, in: next, settings)
      let checked = Set(rest.map(\.description))
      return ReferenceRules.problems(of: rest, in: next, settings).filter { !before.contains($0) }
        + broken.findings(after: next).filter { !checked.contains($0.object) }
    }
    self.findings = findings + GuardCoverage(state, settings: settings).findings(ofNew: gaps)
  }
}

/// A line diff by longest common subsequence, for texts of some hundred lines.
public enum LineDifference {
  /// Above this product of line counts the texts are shown whole: removed, then added.
  private static let cellsMax = 4_000_000

  public static func lines(_ old: String, _ new: String) -> [String] {
    let a = old.utf8.split(separator: ASCII.newline).map { String(Substring($0)) }
    let b = new.utf8.split(separator: ASCII.newline).map { String(Substring($0)) }
    guard !a.isEmpty, !b.isEmpty, a.count * b.count <= cellsMax else { return a.map { "-\($0)" } + b.map { "+\($0)" } }
    let width = b.count + 1
    var lengths = [Int32](repeating: 0, count: (a.count + 1) * width)
    for i in a.indices.reversed() {
      for j in b.indices.reversed() {
        let skip = max(lengths[(i + 1) * width + j], lengths[i * width + j + 1])
        lengths[i * width + j] = a[i] == b[j] ? lengths[(i + 1) * width + j + 1] + 1 : skip
      }
    }
    var result: [String] = []
    var i = 0
    var j = 0
    while i < a.count || j < b.count {
      if i < a.count, j < b.count, a[i] == b[j] {
        result.append(" \(a[i])")
        i += 1
        j += 1
      } else if j == b.count || i < a.count && lengths[(i + 1) * width + j] >= lengths[i * width + j + 1] {
        result.append("-\(a[i])")
        i += 1
      } else {
        result.append("+\(b[j])")
        j += 1
      }
    }
    return result
  }
}
