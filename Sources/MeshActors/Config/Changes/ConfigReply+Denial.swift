import MeshObjects
import Primitives

extension ConfigReply {
  /// The permission denial in this reply, if any, for the audit log of the node that the user called.
  public func denial(of asker: DeniedAction.Asker) -> DeniedAction? {
    let rights = [
      Finding.Code.beyondTeam: "more than a team's rights", Finding.Code.hostAccess: "permission in the cluster file",
    ]
    for finding in findings where finding.severity == .error {
      guard let right = rights[finding.code] else { continue }
      // The reason is cut short, since it quotes the user's values.
      return DeniedAction(
        asker, mayNot: "write \(finding.object)", needs: "\(right) (\(finding.code)): \(finding.reason.prefix(512))")
    }
    return nil
  }
}
