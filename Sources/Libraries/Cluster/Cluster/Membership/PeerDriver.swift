import ActorCluster
import Consensus
import Membership
import Networking
import Primitives
import Transport

/// Keeps the `AddressBook` on the disk, and has gossip and links dial the nodes that it names. Confined to the control loop.
final class PeerDriver {
  /// The contacts from the join token that this process was started with.
  var contacts: [Seed] = []
  private(set) var seeds: [Seed] = []
  /// The names of the nodes in `seeds`.
  private(set) var names: Set<NodeName> = []
  /// The peers that this node stays connected to, or nil while it connects to all nodes.
  private(set) var neighbourhood: Neighbourhood?
  /// Members or the log's nodes have changed since the last `update`.
  private var isStale: Bool = true
  private var hadLeader: Bool = false

  private let local: ClusterLocal
  private let links: LinkNetwork
  private let membership: MembershipDriver
  private let storage: NodeStorage
  private let updates: Throttle
  private var book: AddressBook
  /// The address book as last written to disk, or nil after a failed write.
  private var stored: AddressBook?
  private var addresses: [NodeName: SocketAddress] = [:]
  /// Whether `update` has changed the seeds since the last `keep`.
  private var isDiallingDue: Bool = false

  init(loop: EventLoop, local: ClusterLocal, links: LinkNetwork, membership: MembershipDriver, storage: NodeStorage) {
    self.local = local
    self.links = links
    self.membership = membership
    self.storage = storage
    updates = Throttle(on: loop)
    // An unreadable address book is harmless, because the log has addresses too.
    book = (try? storage.value(StoredFact.addressBook).map(AddressBook.init(decoding:))) ?? AddressBook()
    stored = book
  }

  var isUpdateWaiting: Bool { updates.isWaiting }

  /// Notes that the members or the log's nodes have changed, and calls `update` once for a burst of such changes.
  func updateSoon(gap: Duration, after delay: Duration, _ update: @escaping () -> Void) {
    isStale = true
    updates.run(gap: gap, after: delay, update)
  }

  /// Updates the address book, and returns whether the set of nodes to dial has changed. `keep` then dials them.
  @discardableResult
  func update(_ control: ControlState, hasLeader: Bool) -> Bool {
    let hasWriteFailed: Bool = stored == nil
    guard isStale || hasLeader != hadLeader || hasWriteFailed else { return false }
    isStale = false
    hadLeader = hasLeader
    let known = knowledge(control, hasLeader: hasLeader)
    book.update(known)
    store()
    let next = book.seeds(known)
    guard next != seeds else { return false }
    seeds = next
    membership.join(next)
    let reached = next.compactMap { seed -> (NodeName, SocketAddress)? in
      guard let host = seed.hosts.reached(from: local.hosts),
        let address = SocketAddress(endpoint: host, port: seed.address.port)
      else { return nil }
      return (seed.name, address)
    }
    names = Set(next.map(\.name))
    addresses = Dictionary(reached) { first, _ in first }
    links.learn(addresses)
    isDiallingDue = true
    return true
  }

  /// Has the links stay connected to the chosen neighbours, or to all known nodes if `chosen` is nil.
  func keep(_ chosen: Neighbourhood?) {
    let haveSeedsChanged: Bool = exchange(&isDiallingDue, with: false)
    guard haveSeedsChanged || chosen != neighbourhood else { return }
    neighbourhood = chosen
    // A member may have moved since `update`.
    let wanted: [NodeName: SocketAddress] = (chosen?.linked ?? Array(names)).reduce(into: [:]) { wanted, node in
      let member: Member? = membership.member(node).flatMap { $0.state.isLive ? $0 : nil }
      wanted[node] = member.flatMap { membership.peers.destination(for: $0.address) } ?? addresses[node]
    }
    links.setPeers(wanted, closingOthersAfter: chosen == nil ? nil : LinkLimits.unusedTime)
  }

  private func knowledge(_ control: ControlState, hasLeader: Bool) -> AddressBook.Knowledge {
    var known = AddressBook.Knowledge(local: local.name)
    known.listed = local.listed
    known.contacts = contacts + (local.hasJoined ? local.seeds : [])
    known.admitted = control.nodes.values.map {
      Seed(name: $0.name, address: NodeAddress(host: $0.address, port: local.address.port))
    }
    known.members = membership.members
    known.trusted = control.trust.nodes
    known.departed = Set(control.desiredStates.filter { $0.value == .leaving || $0.value == .gone }.keys)
    known.hasLeader = hasLeader
    return known
  }

  private func store() {
    guard book != stored else { return }
    stored = book
    let driver = LoopBound(self, on: links.loop)
    storage.set(StoredFact.addressBook, book.bytes) { error in
      if error != nil { driver.loop.post { driver.value.stored = nil } }
    }
  }
}

extension MemberChange {
  var concernsDialling: Bool {
    old?.state.isLive != new?.state.isLive || old?.address != new?.address || old?.hosts != new?.hosts
  }
}
