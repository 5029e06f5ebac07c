import Cluster
import Networking
import NodeSetup
import Primitives
import Proxy

/// Saves which wanted ports belong to other programs, so that the node does not take them by starting first.
enum ForeignPortRecord {
  private static let fact = "foreign-ports"

  /// A reload clears the saved ports, which lets an operator hand a port over at once.
  static func attach(to ports: ForeignPorts, _ parts: NodeParts) {
    if parts.file.isRunByDemo { ports.allowSharing() }
    if parts.options.isReload { parts.storage.set(fact, nil) }
    let stored = parts.options.isReload ? nil : try? parts.storage.value(fact)
    let addresses = (stored ?? []).split(separator: ASCII.newline).compactMap {
      try? SocketAddress(parsing: String(decoding: $0, as: UTF8.self))
    }
    ports.configure(wait: parts.file.limits.foreignPortWait, remembered: Set(addresses), at: EventLoop.monotonicNow()) {
      [storage = parts.storage] taken in
      storage.set(fact, taken.isEmpty ? nil : taken.flatMap { "\($0)\n".utf8 })
    }
  }
}
