import Primitives
import Transport

/// A peer's word that this node is no member of the cluster.
public enum LinkRefusal {
  /// The text of a refusal without its beginning, which names the peer by a port that changes with each attempt.
  static func reason(in text: String) -> String { text.firstRange(of: ": ").map { String(text[$0.upperBound...]) } ?? text }

  /// The event with a remedy that keeps the class of the refused node, which the refusing node may not know.
  ///
  /// - Parameter isWorker: this node is known to be a worker node.
  public static func advised(_ event: LinkEvent, isWorker: Bool) -> LinkEvent {
    guard case .refused(let code, let byPeer, let node, let address, var text) = event else { return event }
    let command = "mesh-node token create"
    let options = "--worker --allow NAMESPACE"
    // The wire has one code for all reasons to decline a node, and 0.3.0 cannot read another.
    let lacksSecret =
      [.joinSecretMissing, .joinSecretMismatch].contains(code) || code == .declined && text.contains("copy the join secret")
    if byPeer, isWorker, lacksSecret {
      text =
        "\(node?.string ?? "\(address)") refused this node: it was forgotten or shut out, "
        + "and comes back with a new token only: \(command)"
    }
    if text.hasSuffix(command) { text += byPeer && isWorker ? " \(options)" : " (for a worker node with \(options))" }
    return .refused(code, byPeer: byPeer, node: node, address: address, text: text)
  }
}
