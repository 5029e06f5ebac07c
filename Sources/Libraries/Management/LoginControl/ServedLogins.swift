import Consensus
import MeshActors
import MeshCompiler
import Proxy
import SnapshotModel
import Synchronization

/// Hands the logins of the served configuration from the publisher to the `LoginController`.
package final class ServedLogins: SnapshotInput {
  struct State: Equatable {
    /// The logins of the whole mesh.
    var all: [Login] = []
    /// The login policies that apply at this node's gateways.
    var local: Set<String> = []
    var key: CookieKey?
    /// Whether membership has changed since the cookie key was written. It matters even without logins, as new ones use the key.
    var isKeyOutdated: Bool = false
  }

  private let stored: Mutex<State> = Mutex(State())
  /// Signalled when `state` has changed.
  let changes = Wakeup()

  var state: State { stored.withLock { $0 } }

  package init() {}

  package func complete(_ state: inout ProxyState, _ round: SnapshotRound, _ compiler: SnapshotCompiler) {
    let all = compiler.allLogins
    let local =
      all.isEmpty
      ? [] : state.snapshot.gateways.compactMap(\.access.logins).flatMap { logins in logins.used.map { logins.all[$0].policy } }
    use(all, local: Set(local), round.control)
  }

  func use(_ all: [Login], local: Set<String>, _ control: ControlState) {
    var new = State(all: all, local: local)
    new.key = CookieKey(in: control)
    new.isKeyOutdated = new.key.map { $0.nodes != CookieKey.members(of: control) } ?? false
    if stored.withLock({ exchange(&$0, with: new) }) != new { changes.signal() }
  }
}
