import Consensus

/// Decides what a node omits after two crashes: a filter, or a revision's objects. Each further crash omits more history.
struct SafeStart: Sendable {
  private enum Reach { case latest, recent, all }

  /// The filters that are left out, by `ExtensionFilter.name`.
  let filters: Set<String>
  /// The latest revision at which the node died.
  let revision: UInt64
  /// The last revision served before the crashes, and how far to go back from it; nil if only filters are suspected.
  private let blamed: (after: UInt64, reach: Reach)?
  let lastDeath: CrashRecord

  /// Returns nil if the records give no reason for a safe start.
  init?(after records: [CrashRecord]) {
    // A hang counts as two crashes, so that nobody has to wait for a stuck node twice.
    let deaths = records.filter { $0.revision > 0 }.flatMap { repeatElement($0, count: $0.kind == .stuck ? 2 : 1) }
    let byFilter = Dictionary(grouping: deaths.compactMap(\.filter)) { $0 }
    let filters = Set(byFilter.filter { $0.value.count >= SafeStartLimits.deaths }.keys)
    let others = deaths.filter { $0.filter.map(filters.contains) != true }
    guard let last = deaths.last, !filters.isEmpty || others.count >= SafeStartLimits.deaths else { return nil }
    self.filters = filters
    lastDeath = last
    revision = deaths.reduce(0) { max($0, $1.revision) }
    let after = others.reduce(revision) { min($0, $1.previous) }
    blamed =
      switch others.count - SafeStartLimits.deaths {
      case ..<0: nil
      case 0: (after, .latest)
      case 1: (after, .recent)
      default: (after, .all)
      }
  }

  /// The suspected objects, with their versions at the last crash. The safe start ends when one of them changes.
  struct Suspects: Sendable {
    /// The objects that are not compiled.
    var objects: [RecordKey: LogIndex] = [:]
    /// The objects that define the filters which are left out.
    var owners: [RecordKey: LogIndex] = [:]
    /// The previous versions of `objects`, where the history still has them.
    var earlier: [RecordKey: ObjectRecord] = [:]

    func haveChanged(in control: ControlState) -> Bool {
      let all = Array(objects) + Array(owners)
      return all.isEmpty || all.contains { control.objects[$0.key]?.version != $0.value }
    }
  }

  func suspects(in control: ControlState) -> Suspects {
    let then = control.objects(at: LogIndex(revision))
    let stored = (then ?? control.objects).filter { $0.value.version.number <= revision }
    var suspects = Suspects()
    let ownerNames = Set(filters.map { $0.prefix { $0 != "[" } })
    for (key, record) in stored where ownerNames.contains("\(key.kind) \(key.namespace)/\(key.name)") {
      suspects.owners[key] = record.version
    }
    guard let after = lastTrusted(in: control) else { return suspects }
    var written = stored.filter { $0.value.version.number > after }
    // If the revision only deleted objects, those that were written last are the best guess.
    if written.isEmpty, then != nil, let newest = stored.map(\.value.version).max() {
      written = stored.filter { $0.value.version == newest }
    }
    let before = control.objects(at: LogIndex(after))
    for (key, record) in written {
      suspects.objects[key] = record.version
      if let old = before?[key], old.version != record.version { suspects.earlier[key] = old }
    }
    return suspects
  }

  private func lastTrusted(in control: ControlState) -> UInt64? {
    guard let (after, reach) = blamed else { return nil }
    switch reach {
    case .latest: return after
    case .recent:
      let earlier = control.revisions.all.filter { $0.number.number <= after }.suffix(SafeStartLimits.earlierRevisions)
      return earlier.first?.previous.number ?? after
    case .all: return 0
    }
  }
}
