import Networking
import Primitives
import Synchronization

/// Asks another node who listens at an undeclared port of its host, so that a call to one of its workloads gets mutual TLS.
///
/// Gossip would be too slow for this. In Galera, for example, one database connects as soon as another has opened its port.
public final class RemotePortOwners: Sendable {
  /// Calls back once, on any thread, and with nil where the node has not answered in time.
  public typealias Ask =
    @Sendable (NodeName, SocketAddress, _ timeout: Duration, _ then: @escaping @Sendable (PortOwner?) -> Void) -> Void

  private struct Book {
    var ask: Ask?
    var owners: [SocketAddress: (owner: PortOwner, until: Instant)] = [:]
    var silentUntil: [NodeName: Instant] = [:]

    func lastOwner(at address: SocketAddress) -> PortOwner { owners[address]?.owner ?? .nobody }
  }

  private let book: Mutex<Book> = Mutex(Book())

  public func use(_ ask: Ask?) { book.withLock { $0.ask = ask } }

  /// The cached owner of the port; nil if the remote node must be queried.
  func known(at address: SocketAddress, of node: NodeName, now: Instant) -> PortOwner? {
    book.withLock { book in
      if let known = book.owners[address], now < known.until { return known.owner }
      return book.ask == nil || book.silentUntil[node].map { now < $0 } == true ? book.lastOwner(at: address) : nil
    }
  }

  /// If the node does not respond, as during its reload, its last answer counts. Without one, the call proceeds as non-mesh
  /// traffic, and the other host authorizes it as such.
  public func ask(about address: SocketAddress, of node: NodeName, then: @escaping @Sendable (PortOwner) -> Void) {
    guard let ask = book.withLock({ $0.ask }) else { return then(.nobody) }
    ask(node, address, ProxyLimits.portOwnerTimeout) { then(self.note($0, at: address, of: node)) }
  }

  /// Caches a node's answer, or the fact that it gave none, and returns the owner to assume.
  private func note(_ given: PortOwner?, at address: SocketAddress, of node: NodeName) -> PortOwner {
    var answer = given
    // Trust a node's response only if it names one of that node's own workloads.
    if case .workload(let key) = answer, !key.hasSuffix("@\(node)") { answer = nil }
    let now = EventLoop.monotonicNow()
    return book.withLock { book in
      book.silentUntil[node] = answer == nil ? now + ProxyLimits.portOwnerSilence : nil
      guard let answer else { return book.lastOwner(at: address) }
      if book.owners.count >= ProxyLimits.portOwnersMax { book.owners.removeAll() }
      // Do not cache a closed port, which may open at any moment.
      book.owners[address] = answer == .nobody ? nil : (answer, now + ProxyLimits.portOwnerKnownFor)
      return answer
    }
  }
}
