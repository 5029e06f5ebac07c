import Consensus

/// Decides what a node omits after two crashes: a filter, or a revision's objects. Each further crash omits more history.
struct SafeStart: Sendable {
  /// Which objects are suspected.
  private enum Reach {
    /// Those written after the last good revision.
    case latest
    /// Also those of the `SafeStartLimits.earlierRevisions` revisions up to the last good one.
    case recent
    case all
  }

  /// The filters that are left out, by `ExtensionFilter.name`.
  let filters: Set<String>
  /// The latest revision at which the node died.
  let revision: UInt64
  /// The last revision served before the crashes, and how far to go back from it; nil if only filters are suspected.
  private let blamed: (lastGoodRevision: UInt64, reach: Reach)?
  let lastDeath: CrashRecord

  /// Returns nil if the records give no reason for a safe start.
  init?(after records: [CrashRecord]) {
    // A record with the revision 0 blames no configuration.
    // A hang counts as two crashes, so that nobody has to wait for a stuck node twice.
    let deaths = records.filter { $0.revision > 0 }.flatMap { repeatElement($0, count: $0.kind == .stuck ? 2 : 1) }
    // A filter that was running at enough deaths is blamed for them. All other deaths are blamed on objects.
    let byFilter = Dictionary(grouping: deaths.compactMap(\.filter)) { $0 }
    let filters = Set(byFilter.filter { $0.value.count >= SafeStartLimits.deaths }.keys)
    let deathsByObjects = deaths.filter { death in
      guard let runningFilter = death.filter else { return true }
      return !filters.contains(runningFilter)
    }
    let blamesObjects = deathsByObjects.count >= SafeStartLimits.deaths
    guard let last = deaths.last, !filters.isEmpty || blamesObjects else { return nil }
    self.filters = filters
    lastDeath = last
    revision = deaths.reduce(0) { max($0, $1.revision) }
    let lastGoodRevision = deathsByObjects.reduce(revision) { min($0, $1.previous) }
    let deathsBeyondThreshold = deathsByObjects.count - SafeStartLimits.deaths
    blamed =
      switch deathsBeyondThreshold {
      case ..<0: nil
      case 0: (lastGoodRevision, .latest)
      case 1: (lastGoodRevision, .recent)
      default: (lastGoodRevision, .all)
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

    /// Whether a suspect has been changed or deleted. Also true if there is none, since nothing is left out then.
    func haveChanged(in control: ControlState) -> Bool {
      let all = Array(objects) + Array(owners)
      return all.isEmpty || all.contains { control.objects[$0.key]?.version != $0.value }
    }
  }

  /// Finds the objects that define the blamed filters, and those written after the last trusted revision and up to the crash.
  func suspects(in control: ControlState) -> Suspects {
    // If the history does not have the revision of the crash, the present objects that are old enough stand in for it.
    let objectsInHistory = control.objects(at: LogIndex(revision))
    let objectsAtCrash = (objectsInHistory ?? control.objects).filter { $0.value.version.number <= revision }
    var suspects = Suspects()
    // A filter's name is `Kind namespace/name` of its object, which a position in square brackets may follow.
    let ownerNames = Set(filters.map { $0.prefix { $0 != "[" } })
    for (key, record) in objectsAtCrash where ownerNames.contains("\(key.kind) \(key.namespace)/\(key.name)") {
      suspects.owners[key] = record.version
    }
    guard let trustedRevision = lastTrusted(in: control) else { return suspects }
    var written = objectsAtCrash.filter { $0.value.version.number > trustedRevision }
    // If the revision only deleted objects, those that were written last are the best guess.
    if written.isEmpty, objectsInHistory != nil, let newest = objectsAtCrash.map(\.value.version).max() {
      written = objectsAtCrash.filter { $0.value.version == newest }
    }
    let trustedObjects = control.objects(at: LogIndex(trustedRevision))
    for (key, record) in written {
      suspects.objects[key] = record.version
      if let old = trustedObjects?[key], old.version != record.version { suspects.earlier[key] = old }
    }
    return suspects
  }

  /// The last revision whose objects are not suspected; nil if only filters are.
  private func lastTrusted(in control: ControlState) -> UInt64? {
    guard let (lastGoodRevision, reach) = blamed else { return nil }
    switch reach {
    case .latest: return lastGoodRevision
    case .recent:
      let goodRevisions = control.revisions.all.filter { $0.number.number <= lastGoodRevision }
      return goodRevisions.suffix(SafeStartLimits.earlierRevisions).first?.previous.number ?? lastGoodRevision
    case .all: return 0
    }
  }
}
