import MeshActors
import Primitives
import Synchronization

/// Writes down which ports cannot be opened, and when they are open at last.
final class PortLog: Sendable {
  private let log: NodeLog
  private let troubles = Mutex<[UnopenedPort]>([])

  init(_ log: NodeLog) { self.log = log }

  /// - Parameter open: the addresses of the open ports. A port that is neither open nor in `unopened` is no longer wanted.
  func note(_ unopened: [UnopenedPort], open: Set<String>) {
    let before = troubles.withLock { troubles in
      defer { troubles = unopened }
      return troubles
    }
    for port in unopened where !before.contains(port) {
      log.error("\(port.words); it is tried again until it can be opened")
    }
    for address in Set(before.map(\.address)).intersection(open).sorted() { log.info("\(address) is open now") }
  }
}
