import Consensus
import MeshObjects

extension ConfigurationDecision {
  /// The decision on a change whose auxiliary part settles it; nil when its objects have to be validated.
  static func byAuxiliaryPart(of change: ConfigChange, _ control: ControlState) -> ConfigurationDecision? {
    guard let auxiliary = change.auxiliary else { return nil }
    func decision(_ findings: [Finding]) -> ConfigurationDecision {
      let reply = ConfigReply(isAccepted: findings.isEmpty, revision: control.revision.number, changes: [], findings: findings)
      return ConfigurationDecision(puts: [], deletes: [], reply: reply)
    }
    // A second copy fails its own preconditions. The log answers it with the outcome of the first.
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
