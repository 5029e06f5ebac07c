import AdminProtocol
import Cluster
import Consensus
import MeshActors
import MeshObjects

/// Shows the configuration with its findings and its history.
struct ConfigurationPanel {
  let cluster: ClusterRuntime
  let configurationReader: ConfigurationReader
  let configurationReviewer: ConfigurationReviewer
  let recentPanel: RecentPanel

  func configuration() async -> ConfigurationView {
    let control = cluster.view.control
    let findings = await configurationReviewer.findings(in: control) ?? [:]
    let times = await times(in: control)
    return ConfigurationView(
      revision: control.revision.number,
      objects: control.sortedObjects.map { key, _ in
        let id = ShownDifference.id(of: key)
        return ObjectSummary(id: id, findings: (findings[id] ?? []).map(ShownFinding.init))
      },
      history: configurationReader.history().map { revision in
        RevisionSummary(
          revision: revision.revision, before: revision.previous, time: times[revision.revision], author: revision.author,
          changes: revision.changes.prefix(2).map { change in
            ObjectAction(
              id: ShownDifference.id(kind: change.kind, namespace: change.namespace, name: change.name), action: change.action)
          }, count: revision.changes.count)
      })
  }

  func object(_ id: String) async -> ObjectView? {
    let control = cluster.view.control
    guard let (key, stored) = control.objects.first(where: { ShownDifference.id(of: $0.key) == id }) else { return nil }
    let findings = await configurationReviewer.findings(in: control)?[id] ?? []
    let times = await times(in: control)
    let text = StoredDifference.text(key, stored.bytes)
    return ObjectView(
      id: id, lines: text.split(separator: "\n").map(String.init), findings: findings.map(ShownFinding.init),
      history: control.revisions.all.reversed().filter { $0.changes.contains { $0.key == key } }.map {
        RevisionStamp(revision: $0.number.number, time: times[$0.number.number], author: $0.author)
      })
  }

  /// The changes made by a revision; nil if it is not in the history.
  func change(of wanted: UInt64) async -> RevisionView? {
    let control = cluster.view.control
    guard let index = control.revisions.all.firstIndex(where: { $0.number.number == wanted }) else { return nil }
    let revision = control.revisions.all[index]
    let later = control.revisions.all[(index + 1)...]
    let differences = revision.changes.prefix(DashboardLimits.differencesMax).map { change in
      // The object after this revision is the one that its next change replaced.
      let next = later.lazy.compactMap { $0.changes.first { $0.key == change.key } }.first
      let after = next.map(\.before) ?? control.objects[change.key]
      let action = if change.before == nil { "created" } else if after == nil { "deleted" } else { "configured" }
      return ShownDifference(
        id: ShownDifference.id(of: change.key), action: action,
        lines: StoredDifference.lines(change.key, change.before?.bytes, after?.bytes))
    }
    return RevisionView(
      revision: wanted, before: revision.previous.number, time: await times(in: control)[wanted], author: revision.author,
      diffs: differences, more: revision.changes.count - differences.count)
  }

  /// The time of each revision in milliseconds since 1970, as nodes observed it or from the objects that it wrote.
  private func times(in control: ControlState) async -> [UInt64: UInt64] {
    var times = await recentPanel.revisionTimes()
    // The loop goes back in time. This holds the changed objects as they were right after the revision at hand.
    var earlierRecords: [RecordKey: ObjectRecord?] = [:]
    for revision in control.revisions.all.reversed() {
      if times[revision.number.number] == nil {
        let written = revision.changes.lazy.prefix(8).compactMap { change -> Int64? in
          guard let record = earlierRecords[change.key] ?? control.objects[change.key], record.version == revision.number else {
            return nil
          }
          return ShownObject(canonical: record.bytes)?.changed
        }
        times[revision.number.number] = written.first.map { UInt64(max(0, $0)) * 1000 }
      }
      for change in revision.changes { earlierRecords.updateValue(change.before, forKey: change.key) }
    }
    return times
  }
}
