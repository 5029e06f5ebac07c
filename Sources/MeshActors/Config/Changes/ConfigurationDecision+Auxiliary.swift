import Consensus
import MeshObjects

extension ConfigurationDecision {
  /// Decides a change from its auxiliary records alone; nil if its objects have to be validated.
  static func byAuxiliaryPart(of change: ConfigChange, _ control: ControlState) -> ConfigurationDecision? {
    guard let auxiliary = change.auxiliary else { return nil }
    /// Returns a decision that writes no object. It accepts the change if there are no findings.
    func decision(_ findings: [Finding]) -> ConfigurationDecision {
      let reply = ConfigReply(isAccepted: findings.isEmpty, revision: control.revision.number, changes: [], findings: findings)
      return ConfigurationDecision(puts: [], deletes: [], reply: reply)
    }
    // A change that is sent again after it was applied would fail its own preconditions. It is accepted here, and the Raft log
    // then returns the first outcome. Each attempt to commit a change adds its number to the change's id.
    let attemptIDs = (0..<ConfigurationLimits.submissionAttemptsMax).map {
      TransactionID(high: change.id.high, low: change.id.low &+ UInt64($0))
    }
    if attemptIDs.contains(where: control.hasApplied) { return decision([]) }
    guard control.meetsPreconditions(of: auxiliary) else {
      return decision([
        Finding(severity: .error, code: Finding.Code.conflict, reason: "an object has changed since it was read")
      ])
    }
    let writesOnlyAuxiliaryRecords = change.operation == .apply([], isStrict: false)
    return writesOnlyAuxiliaryRecords ? decision([]) : nil
  }
}
