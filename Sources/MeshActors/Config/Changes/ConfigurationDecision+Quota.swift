import Consensus
import MeshObjects
import Primitives

extension ConfigurationDecision {
  private struct Usage {
    /// An object and its auxiliary record count once.
    var keys: Set<RecordKey> = []
    var bytes = 0
  }

  /// Returns this decision, or a refusal if a team's namespace would grow past its quota.
  func withinQuotas(_ change: ConfigChange, _ control: ControlState, _ index: ConfigurationIndex) -> ConfigurationDecision {
    guard reply.isAccepted, !control.rights.teams.isEmpty, case .apply = change.operation else { return self }
    let teams = control.rights.teamNames
    var growth: [String: Usage] = [:]
    let objectWrites = (puts, control.objects)
    let auxiliaryWrites = (change.auxiliary?.puts ?? [], control.auxiliary.records)
    for (puts, table) in [objectWrites, auxiliaryWrites] {
      for put in puts where teams.contains(put.key.namespace) {
        if control.version(of: put.key) == .zero { growth[put.key.namespace, default: Usage()].keys.insert(put.key) }
        growth[put.key.namespace, default: Usage()].bytes += put.bytes.count - (table[put.key]?.bytes.count ?? 0)
      }
    }
    for (namespace, added) in growth.sorted(by: { $0.key < $1.key }) where !added.keys.isEmpty || added.bytes > 0 {
      let quota = TeamQuota(of: index[ObjectKey(kind: .namespace, namespace: "", name: namespace)]?.object)
      guard let reason = Self.excess(adding: added, to: namespace, quota, control) else { continue }
      let finding = Finding(
        severity: .error, code: Finding.Code.beyondTeam, object: "Namespace \(namespace)", reason: reason,
        hint: TeamQuota.hint(for: namespace))
      return ConfigurationDecision(
        puts: [], deletes: [], reply: ConfigReply(isAccepted: false, revision: reply.revision, changes: [], findings: [finding])
      )
    }
    return self
  }

  private static func excess(adding added: Usage, to namespace: String, _ quota: TeamQuota, _ control: ControlState) -> String?
  {
    var own = added
    var allBytes = added.bytes
    for table in [control.objects, control.auxiliary.records] {
      for (key, record) in table {
        allBytes += record.bytes.count
        guard key.namespace == namespace else { continue }
        own.keys.insert(key)
        own.bytes += record.bytes.count
      }
    }
    if !added.keys.isEmpty, own.keys.count > quota.objects {
      return "the quota of a team's namespace is \(quota.objects) objects"
    }
    if own.bytes > quota.bytes { return "the quota of a team's namespace is \(quota.bytes >> 20) MiB" }
    let allObjects = max(control.objects.count, control.auxiliary.records.count)
    guard allBytes > ControlLimits.objectsBytesMax / 8 * 7 || allObjects > ControlLimits.objectsMax / 8 * 7 else { return nil }
    return "the last eighth of the cluster's room for objects is kept for its administrators"
  }
}
