import Primitives
import Transport

/// A peer's refusal of a link because this node is not a cluster member.
public enum LinkRefusal {
  /// Strips the prefix of a refusal message, which contains an ephemeral port that changes with each attempt.
  static func reason(in text: String) -> String { text.firstRange(of: ": ").map { String(text[$0.upperBound...]) } ?? text }

  /// Adds a remedy that preserves the refused node's class (control or worker), which the refusing node may not know.
  ///
  /// - Parameter isWorker: whether this node is known to be a worker node.
  package static func advised(_ event: LinkEvent, isWorker: Bool) -> LinkEvent {
    guard case .refused(let code, let byPeer, let node, let address, var text) = event else { return event }
    let command = "mesh-node token create"
    let options = "--worker --allow NAMESPACE"
    // All reasons for declining a node share one wire code, so only the text tells them apart.
    let isDeclinedForSecret: Bool = code == .declined && text.contains("copy the join secret")
    let lacksSecret: Bool = [.joinSecretMissing, .joinSecretMismatch].contains(code) || isDeclinedForSecret
    if byPeer, isWorker, lacksSecret {
      text =
        "\(node?.string ?? "\(address)") refused this node: it was forgotten or shut out, "
        + "and comes back with a new token only: \(command)"
    }
    if text.hasSuffix(command) { text += byPeer && isWorker ? " \(options)" : " (for a worker node with \(options))" }
    return .refused(code, byPeer: byPeer, node: node, address: address, text: text)
  }
}
