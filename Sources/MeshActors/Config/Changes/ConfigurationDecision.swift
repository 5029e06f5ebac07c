import Cluster
import Consensus
import MeshObjects
import Primitives

/// What a change would do to a configuration state, decided as a value before anything is written.
struct ConfigurationDecision {
  let puts: [ObjectPut]
  let deletes: [RecordKey]
  let reply: ConfigReply

  var changesAnything: Bool { !puts.isEmpty || !deletes.isEmpty }

  /// Validates a change, and works out which objects it writes and deletes. A refused change writes and deletes nothing.
  ///
  /// - Parameters:
  ///   - settings: the facts that validation needs besides the objects, such as the services that only the registry knows.
  ///   - now: seconds since 1970, for certificates and for when an object was written.
  ///   - read: the change's sources, if they have been read already.
  static func decide(
    _ change: ConfigChange, _ control: ControlState, _ current: inout ConfigurationIndex, _ settings: ReferenceRules.Settings,
    _ secrets: SecretSeal, now: Int64, host: HostAdmission? = nil, read: ChangeSet? = nil
  ) -> ConfigurationDecision {
    if let refusal = outdated(change, control) { return refusal }
    if let decision = byAuxiliaryPart(of: change, control) { return decision }
    var problems: [Finding] = []
    let changeSet: ChangeSet = read ?? change.read()
    let plan: Plan
    var refusingSeverity = Finding.Severity.error
    switch change.operation {
    case .apply(let sources, let isStrict):
      plan = Plan(applying: changeSet, to: &current, settings: settings)
      if changeSet.objects.isEmpty, changeSet.skipped.isEmpty, !changeSet.hasErrors {
        problems.append(nothing(in: sources.first?.name ?? ""))
      }
      problems += checksBeyondPlan(of: changeSet, control, current, settings, now: now)
      problems += host?.findings(of: change, changeSet, over: current) ?? []
      if isStrict { refusingSeverity = .warning }
    case .delete(let names, let sources, let ignoresMissing):
      var keys = Self.keys(names, problems: &problems) + changeSet.objects.map(\.key)
      if ignoresMissing { keys.removeAll { current[$0] == nil } }
      plan = Plan(deleting: keys, from: &current, settings: settings)
      problems += GatewayDisplacement.findings(deleting: keys, in: current, settings)
      // Errors that only say that an object has no effect do not prevent its deletion.
      problems += changeSet.findings.filter {
        $0.severity == .error && $0.code != Finding.Code.unenforcedGuard && !$0.sparesStored
      }
      if names.isEmpty, sources.isEmpty { problems.append(nothing(in: "")) }
    case .rollBack(let revision):
      return ConfigurationDecision(
        rollingBack: LogIndex(revision), control, showsDifference: change.isDryRun, now: now
      ).warningOfDisplacement(in: current, settings, secrets)
    }
    let findings = problems + plan.findings
    let isAccepted = !findings.contains { $0.severity >= refusingSeverity }
    let reply = ConfigReply(
      isAccepted: isAccepted, revision: control.revision.number,
      changes: plan.changes.map { ObjectChange($0, showsDifference: change.isDryRun) }
        + changeSet.skipped.map(ObjectChange.init),
      findings: findings)
    guard isAccepted else { return ConfigurationDecision(puts: [], deletes: [], reply: reply) }
    return carryingOut(plan, reply: reply, control, secrets, now: now)
  }

  /// The findings about objects to be applied that `Plan` does not make.
  private static func checksBeyondPlan(
    of changeSet: ChangeSet, _ control: ControlState, _ current: ConfigurationIndex, _ settings: ReferenceRules.Settings,
    now: Int64
  ) -> [Finding] {
    var problems: [Finding] = conflicts(changeSet, control)
    problems += CertificateWarnings.findings(for: changeSet.objects, beside: current, now: now)
    problems += GatewayDisplacement.findings(writing: changeSet.objects, in: current, settings)
    problems += RateLimitConflicts.findings(writing: changeSet.objects, in: current, settings)
    problems += OperatorCA.findings(for: changeSet.objects, now: now)
    problems += FilterAdmission.findings(for: changeSet.objects)
    return problems
  }

  /// The decision to write and delete the objects of an accepted plan.
  private static func carryingOut(_ plan: Plan, reply: ConfigReply, _ control: ControlState, _ secrets: SecretSeal, now: Int64)
    -> ConfigurationDecision
  {
    let written = plan.changes.filter { $0.action == .created || $0.action == .updated }
    let deleted = plan.changes.filter { $0.action == .deleted }
    return ConfigurationDecision(
      puts: written.map { put(RecordKey($0.key), $0.object.stored(sealing: secrets.seal), control, now) },
      deletes: deleted.map { RecordKey($0.key) }, reply: reply)
  }

  /// Returns this decision with further findings, which may refuse the change.
  func adding(_ findings: [Finding], to change: ConfigChange) -> ConfigurationDecision {
    var answer = reply
    answer.findings += findings
    let refusingSeverity: Finding.Severity = if case .apply(_, isStrict: true) = change.operation { .warning } else { .error }
    guard findings.contains(where: { $0.severity >= refusingSeverity }) else {
      return ConfigurationDecision(puts: puts, deletes: deletes, reply: answer)
    }
    answer.isAccepted = false
    answer.changes = []
    return ConfigurationDecision(puts: [], deletes: [], reply: answer)
  }

  /// Writes an object with its current generation plus one.
  static func put(_ key: RecordKey, _ bytes: [UInt8], _ control: ControlState, _ now: Int64) -> ObjectPut {
    ObjectPut(key: key, bytes: ObjectStamp.write(bytes, over: control.objects[key]?.bytes, at: now))
  }

  /// Returns the reply for a change that was committed at this revision.
  func reply(at revision: UInt64) -> ConfigReply {
    var answer = reply
    answer.revision = revision
    return answer
  }

  private static func nothing(in source: String) -> Finding {
    Finding(severity: .error, code: Finding.Code.schema, source: source, reason: "there is nothing in it")
  }

  private static func keys(
    _ names: [ConfigChange.ObjectName], problems: inout [Finding]
  ) -> [ObjectKey] {
    names.compactMap { name in
      guard let kind = ObjectKind(named: name.kind) else {
        problems.append(
          Finding(
            severity: .error, code: Finding.Code.schema, object: name.kind, reason: "there is no kind '\(name.kind)'",
            hint: ObjectKind.hint(forUnknown: name.kind)))
        return nil
      }
      return ObjectKey(kind: kind, namespace: kind.isNamespaced ? name.namespace : "", name: name.name)
    }
  }
}
