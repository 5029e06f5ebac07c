import Cluster
import Membership
import Primitives
import Proxy
import Traffic

/// Caches the nodes' addresses and reachability, which every registry change needs but few changes affect.
struct NodeDirectory {
  /// The nodes that can be called, which are those of `ClusterView.callableNodes` that this node reaches.
  private(set) var live: Set<NodeName> = [] { didSet { if live != oldValue { liveChanges &+= 1 } } }
  private(set) var liveChanges: UInt64 = 0
  /// The address by which this node reaches each node.
  private(set) var addresses: [NodeName: String] = [:]
  private(set) var hosts: [NodeName: [String]] = [:]

  /// The addresses of the peers that this node's proxy cannot reach.
  private(set) var unreached: [String: Reach] = [:]
  private let local: ClusterLocal
  private let peers: PeerTable
  private var members: [Member] = []
  private var dialled: [Seed] = []
  /// The seeds that this process has not seen as members.
  private var strangers: [Seed] = []
  /// The nodes that others cannot connect to, according to the registry.
  private var unreachable: Set<NodeName> = []
  private var registryMark: UInt64?

  init(_ local: ClusterLocal, peers: PeerTable) {
    self.local = local
    self.peers = peers
  }

  mutating func update(_ view: ClusterView) {
    let hasOtherMembers: Bool = view.members != members
    if hasOtherMembers || view.dialled != dialled {
      let formerMembers: [Member] = members
      let formerStrangers: [Seed] = strangers
      members = view.members
      dialled = view.dialled
      strangers = [dialled, local.seeds].joined().filter { view.member($0.name) == nil }
      let isUpdatedInPlace: Bool = strangers == formerStrangers && locateArrivals(since: formerMembers)
      if !isUpdatedInPlace { locateAll() }
      let others = addresses.filter { $0.key != local.name }.map { name, address in
        let member = view.member(name)
        return (address, PeerTable.Member(name: name, isLive: member?.state.isLive == true, incarnation: member?.incarnation))
      }
      // A live node may have taken the address of a dead one.
      peers.follow(Dictionary(others) { $0.isLive ? $0 : $1 })
    }
    let formerUnreached = exchange(&unreached, with: peers.unreached)
    let hasOtherUnreachable: Bool = followEntries(view)
    guard hasOtherUnreachable || hasOtherMembers || unreached != formerUnreached else { return }
    live = Set(view.aliveNodes.filter { $0 == local.name || unreached[addresses[$0] ?? ""] == nil }).subtracting(unreachable)
  }

  /// Updates the addresses of new and changed members. Returns false if a member is gone, so that all have to be redone.
  private mutating func locateArrivals(since old: [Member]) -> Bool {
    // Both lists have the same order, so `index` passes the end of the old one only if all its members are still there.
    var index: Int = 0
    for member in members {
      let wasMember: Bool = index < old.count && old[index].name == member.name
      if !wasMember || old[index].record != member.record { locate(member.name, at: member.hosts) }
      if wasMember { index += 1 }
    }
    return index == old.count
  }

  private mutating func locateAll() {
    addresses = [:]
    hosts = [:]
    for member in members { locate(member.name, at: member.hosts) }
    for seed in strangers where hosts[seed.name] == nil { locate(seed.name, at: seed.hosts) }
  }

  private mutating func locate(_ node: NodeName, at announced: NodeHosts) {
    let known: NodeHosts = node == local.name ? local.listenHosts : announced
    guard hosts[node] != known.all else { return }
    addresses[node] = known.reached(from: local.hosts) ?? known.first
    hosts[node] = known.all
  }

  /// Reads the changed node entries. Returns whether the set of unreachable nodes has changed.
  private mutating func followEntries(_ view: ClusterView) -> Bool {
    let before: Set<NodeName> = unreachable
    if let changed = registryMark.flatMap(view.registry.keysChanged(since:)) {
      for key in changed where key.kind == .node {
        if view.isUnreachable(key.owner) { unreachable.insert(key.owner) } else { unreachable.remove(key.owner) }
      }
    } else {
      unreachable = Set(view.registry.ownersWithEntries.filter(view.isUnreachable))
    }
    registryMark = view.registry.changeMark
    return unreachable != before
  }
}
