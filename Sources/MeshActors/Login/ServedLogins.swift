import Consensus
import SnapshotModel
import Synchronization

/// Hands the logins of the served configuration from the publisher to the `LoginController`.
final class ServedLogins: Sendable {
  struct State: Equatable {
    /// Of the whole mesh.
    var all: [Login] = []
    /// The policies that requests can meet at this node's gateways.
    var local: Set<String> = []
    var key: CookieKey?
    /// Nodes have come or gone since the key's record was written. That counts while there is no login, too: the key serves the next.
    var isKeyOutdated: Bool = false
  }

  private let stored: Mutex<State> = Mutex(State())
  /// Yields when `state` has changed, for one reader.
  let changes: (stream: AsyncStream<Void>, continuation: AsyncStream<Void>.Continuation) = AsyncStream.makeStream(
    of: Void.self, bufferingPolicy: .bufferingNewest(1))

  var state: State { stored.withLock { $0 } }

  func use(_ all: [Login], _ snapshot: MeshSnapshot, _ control: ControlState) {
    var new: State = State(all: all)
    if !all.isEmpty {
      new.local = Set(
        snapshot.gateways.compactMap(\.access.logins).flatMap { logins in logins.used.map { logins.all[$0].policy } })
    }
    new.key = CookieKey(in: control)
    new.isKeyOutdated = new.key.map { $0.nodes != CookieKey.members(of: control) } ?? false
    if stored.withLock({ exchange(&$0, with: new) }) != new { changes.continuation.yield() }
  }
}
