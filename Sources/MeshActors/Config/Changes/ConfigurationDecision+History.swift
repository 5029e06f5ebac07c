import Cluster
import Consensus
import MeshObjects
import Primitives

extension ConfigurationDecision {
  /// Makes the configuration what it was at a revision.
  ///
  /// - Parameter showsDifference: whether the reply lists the changed lines of each object, as it does for a dry run.
  init(rollingBack wanted: LogIndex, _ control: ControlState, showsDifference: Bool, now: Int64) {
    guard let target = control.objects(at: wanted) else {
      let oldest = control.revisions.all.first?.previous ?? control.revision
      let problem = Finding(
        severity: .error, code: Self.conflict,
        reason: "revision \(wanted) is not in the history, which reaches back to \(oldest)", hint: "see: mesh-node history")
      self.init(puts: [], deletes: [], reply: Self.refusal([problem], control))
      return
    }
    // A restored object gets a new generation. An object that differs only in its generation is not written.
    let puts = target.filter { control.objects[$0.key]?.bytes != $0.value.bytes }
      .filter { !IssuedSecrets.outlastsRollback($0.key, in: control) }
      .map { Self.put($0.key, $0.value.bytes, control, now) }
      .filter { control.objects[$0.key]?.bytes != $0.bytes }.sorted { $0.key < $1.key }
    let deletes = control.objects.keys.filter { target[$0] == nil && !IssuedSecrets.outlastsRollback($0, in: control) }.sorted()
    func change(_ key: RecordKey, _ action: String) -> ObjectChange {
      let lines = showsDifference ? StoredDifference.lines(key, control.objects[key]?.bytes, target[key]?.bytes) : []
      return ObjectChange(
        kind: key.kind, namespace: key.namespace, name: key.name, action: action,
        detail: lines.isEmpty ? nil : lines.joined(separator: "\n"))
    }
    let written = puts.map { change($0.key, control.objects[$0.key] == nil ? "created" : "configured") }
    self.init(
      puts: puts, deletes: deletes,
      reply: ConfigReply(
        isAccepted: true, revision: control.revision.number, changes: written + deletes.map { change($0, "deleted") },
        findings: []))
  }

  /// Returns this decision with a warning for each listener that it takes offline.
  func warningOfDisplacement(in current: ConfigurationIndex, _ settings: ReferenceRules.Settings, _ secrets: SecretSeal)
    -> ConfigurationDecision
  {
    func key(_ record: RecordKey) -> ObjectKey? {
      GatewayDisplacement.kinds.first { $0.rawValue == record.kind }
        .map { ObjectKey(kind: $0, namespace: record.namespace, name: record.name) }
    }
    let written: [MeshObject] = puts.filter { key($0.key) != nil }
      .compactMap { try? MeshObject.decode(canonical: $0.bytes, opening: secrets.open) }
    var answer: ConfigReply = reply
    answer.findings += GatewayDisplacement.findings(writing: written, deleting: deletes.compactMap(key), in: current, settings)
    return ConfigurationDecision(puts: puts, deletes: deletes, reply: answer)
  }

  /// Returns this decision, with a warning if the change is too large to be rolled back.
  ///
  /// A rollback is one log entry with all that it restores, whereas a deletion names only keys. So a small change can remove more
  /// than a rollback can bring back. The warning never refuses the change, even a strict one.
  func warningOfNoReturn(from control: ControlState) -> ConfigurationDecision {
    let undoBytes: Int = (puts.map(\.key) + deletes).reduce(ControlLimits.noteBytesMax) { sum, key in
      let keyBytes: Int = [key.group, key.kind, key.namespace, key.name].reduce(0) { $0 + $1.utf8.count }
      return sum + keyBytes + Self.framingBytes + (control.objects[key]?.bytes.count ?? 0)
    }
    guard undoBytes > RaftLimits.commandBytesMax else { return self }
    var answer: ConfigReply = reply
    answer.findings.append(
      Finding(
        severity: .warning, code: Finding.Code.irreversible,
        reason:
          "rollback cannot undo this change: it removes or replaces about \(undoBytes) bytes, "
          + "and a rollback restores at most \(RaftLimits.commandBytesMax)",
        hint: "to undo it, apply the former objects in parts, from their files or an export; smaller changes can be rolled back"
      ))
    return ConfigurationDecision(puts: puts, deletes: deletes, reply: answer)
  }

  /// The most bytes that a log entry needs for an object besides its key and content: the lengths of its fields, and the digits of a new generation.
  private static let framingBytes: Int = 32

  /// Rejects a change whose expected revision is not the current one; otherwise returns nil.
  static func outdated(_ change: ConfigChange, _ control: ControlState) -> ConfigurationDecision? {
    // A duplicate of a committed change gets the same reply as the original.
    guard let expected = change.expectedRevision, expected != control.revision.number, !control.hasApplied(change.id) else {
      return nil
    }
    let problem = Finding(
      severity: .error, code: conflict,
      reason: "the configuration has changed since: it is at revision \(control.revision), and this was planned on \(expected)",
      hint: "look at the difference again")
    return ConfigurationDecision(puts: [], deletes: [], reply: refusal([problem], control))
  }

  /// Finds the objects that were modified after the version on which the change is based.
  static func conflicts(_ changeSet: ChangeSet, _ control: ControlState) -> [Finding] {
    changeSet.objects.compactMap { object in
      guard let seen = changeSet.resourceVersion(of: object.key) else { return nil }
      let stored = control.objects[RecordKey(object.key)]
      let now = stored.map { "\($0.version)" }
      if seen == now { return nil }
      let reason =
        now.map { "the object has changed since: its resourceVersion is \($0), not \(seen)" }
        ?? "the object with resourceVersion \(seen) does not exist any more"
      return changeSet.finding(
        about: object.key, code: conflict, reason: reason, hint: "get it again and repeat the change, or leave the field out")
    }
  }

  /// The code for a change that does not fit the state. Istio has none, since its API server reports conflicts.
  private static let conflict = Finding.Code.conflict

  private static func refusal(_ findings: [Finding], _ control: ControlState) -> ConfigReply {
    ConfigReply(isAccepted: false, revision: control.revision.number, changes: [], findings: findings)
  }
}
