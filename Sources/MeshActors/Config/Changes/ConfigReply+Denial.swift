import MeshObjects
import Primitives

extension ConfigReply {
  /// The refusal for lack of a right, for the audit log of the node that knows the user.
  public func denial(of asker: DeniedAct.Asker) -> DeniedAct? {
    let rights = [
      Finding.Code.beyondTeam: "more than a team's rights", Finding.Code.hostAccess: "permission in the cluster file",
    ]
    for finding in findings where finding.severity == .error {
      guard let right = rights[finding.code] else { continue }
      // The reason is cut short, since it quotes the user's values.
      return DeniedAct(
        asker, mayNot: "write \(finding.object)", needs: "\(right) (\(finding.code)): \(finding.reason.prefix(512))")
    }
    return nil
  }
}
