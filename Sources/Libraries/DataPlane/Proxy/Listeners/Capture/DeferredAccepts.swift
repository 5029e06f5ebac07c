import Networking
import Synchronization

/// The connections whose server has answered and whose SYN is on its way to a listener. Any worker may accept the socket.
final class DeferredAccepts: Sendable {
  /// Omits the source port, which REDIRECT may change to avoid a collision. Connections with equal keys are interchangeable.
  struct Key: Hashable {
    /// `WorkloadFacts.key`
    let workload: String
    let source: IPAddress?
    let destination: SocketAddress
  }

  private struct Entry {
    let id: ObjectIdentifier
    let sourcePort: UInt16?
    let end: LoopBound<DeferredAccept>
  }

  private let entries = Mutex<[Key: [Entry]]>([:])
  /// Lets most connections skip the lock when nothing is pending.
  private let count = Atomic<Int>(0)

  func expect(_ key: Key, from sourcePort: UInt16?, for end: DeferredAccept, on loop: EventLoop) {
    let entry = Entry(id: ObjectIdentifier(end), sourcePort: sourcePort, end: LoopBound(end, on: loop))
    entries.withLock { $0[key, default: []].append(entry) }
    count.add(1, ordering: .sequentiallyConsistent)
  }

  func take(_ key: @autoclosure () -> Key, from sourcePort: UInt16?) -> LoopBound<DeferredAccept>? {
    guard count.load(ordering: .sequentiallyConsistent) > 0 else { return nil }
    return remove(key()) { list in list.firstIndex { $0.sourcePort == sourcePort } ?? 0 }
  }

  func forget(_ key: Key, for end: DeferredAccept) {
    let id = ObjectIdentifier(end)
    _ = remove(key) { list in list.firstIndex { $0.id == id } }
  }

  private func remove(_ key: Key, at choose: ([Entry]) -> Int?) -> LoopBound<DeferredAccept>? {
    entries.withLock { entries in
      guard var list = entries[key], let index = choose(list) else { return nil }
      let entry = list.remove(at: index)
      entries[key] = list.isEmpty ? nil : list
      count.subtract(1, ordering: .sequentiallyConsistent)
      return entry.end
    }
  }
}
