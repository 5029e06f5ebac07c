import Synchronization

/// Remembers which node a command asks in place of this host's own. All clients of one command share it.
final class NodeFallback: Sendable {
  /// A node answers the probe in milliseconds. This leaves room for a host under load.
  private static let timeout: Duration = .seconds(3)

  private let state: Mutex<(socket: AdminSocket, note: String)?> = Mutex(nil)

  /// nil while the command asks the host's own node.
  var socket: AdminSocket? { state.withLock { $0?.socket } }
  /// What the user was told about the latest change of node.
  var note: String? { state.withLock { $0?.note } }

  /// Moves to the next node that answers, unless `current` does, and tells the user. Returns whether it has moved.
  ///
  /// - Parameter all: the sockets of the cluster file's nodes, in its order.
  func replaceIfSilent(_ current: AdminSocket, among all: [AdminSocket]) -> Bool {
    let others = Self.inTurn(all, from: current.node).filter { $0.node != current.node }
    guard !others.isEmpty, !current.answers(within: Self.timeout),
      let next = others.first(where: { $0.answers(within: Self.timeout) })
    else { return false }
    let note = "node \(current.node) \(current.isListening ? "does not answer" : "is not running"); asking \(next.node) instead"
    state.withLock { $0 = (next, note) }
    Terminal.errorLine("note: \(note)")
    return true
  }

  /// Tries each node in turn without a probe or a notice, for queries whose failure the user need not know about.
  static func firstAnswer<Answer>(
    among all: [AdminSocket], from node: String?, nodesMax: Int = .max, _ ask: (AdminClient) throws -> Answer
  ) -> Answer? {
    for socket in inTurn(all, from: node).prefix(nodesMax) {
      if let answer = try? ask(AdminClient(own: socket)) { return answer }
    }
    return nil
  }

  /// The admin sockets that exist on this host, starting with the given node's.
  private static func inTurn(_ all: [AdminSocket], from node: String?) -> [AdminSocket] {
    let position = all.firstIndex { $0.node == node } ?? 0
    return (all.dropFirst(position) + all.prefix(position)).filter { $0.owner != nil }
  }
}
