import Consensus
import MeshObjects

extension ConfigurationDecision {
  /// Decides a change from its auxiliary records alone; nil if its objects have to be validated.
  static func byAuxiliaryPart(of change: ConfigChange, _ control: ControlState) -> ConfigurationDecision? {
    guard let auxiliary = change.auxiliary else { return nil }
    func decision(_ findings: [Finding]) -> ConfigurationDecision {
      let reply = ConfigReply(isAccepted: findings.isEmpty, revision: control.revision.number, changes: [], findings: findings)
      return ConfigurationDecision(puts: [], deletes: [], reply: reply)
    }
    // A retried change would fail its own preconditions, so the Raft log returns the original's outcome instead.
    let ids = (0..<ConfigurationLimits.submissionAttemptsMax).map {
      TransactionID(high: change.id.high, low: change.id.low &+ UInt64($0))
    }
    if ids.contains(where: control.hasApplied) { return decision([]) }
    guard control.meetsPreconditions(of: auxiliary) else {
      return decision([
        Finding(severity: .error, code: Finding.Code.conflict, reason: "an object has changed since it was read")
      ])
    }
    return change.operation == .apply([], isStrict: false) ? decision([]) : nil
  }
}
