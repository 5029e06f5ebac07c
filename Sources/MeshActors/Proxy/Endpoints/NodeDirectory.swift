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

  private(set) var unreached: [String: Reach] = [:]
  private let local: ClusterLocal
  private let peers: PeerTable
  private var members: [Member] = []
  private var dialled: [Seed] = []
  /// The seeds that this process has not seen as members.
  private var strangers: [Seed] = []
  private var unreachable: Set<NodeName> = []
  private var registryMark: UInt64?

  init(_ local: ClusterLocal, peers: PeerTable) {
    self.local = local
    self.peers = peers
  }

  mutating func update(_ view: ClusterView) {
    let hasOtherMembers: Bool = view.members != members
    if hasOtherMembers || view.dialled != dialled {
      let before: (members: [Member], strangers: [Seed]) = (members, strangers)
      members = view.members
      dialled = view.dialled
      strangers = [dialled, local.seeds].joined().filter { view.member($0.name) == nil }
      if strangers != before.strangers || !locateArrivals(since: before.members) { locateAll() }
      let others = addresses.filter { $0.key != local.name }.map { name, address in
        let member = view.member(name)
        return (address, PeerTable.Member(name: name, isLive: member?.state.isLive == true, incarnation: member?.incarnation))
      }
      // A live node may have taken the address of a dead one.
      peers.follow(Dictionary(others) { $0.isLive ? $0 : $1 })
    }
    let before = exchange(&unreached, with: peers.unreached)
    guard followEntries(view) || hasOtherMembers || unreached != before else { return }
    live = Set(view.aliveNodes.filter { $0 == local.name || unreached[addresses[$0] ?? ""] == nil }).subtracting(unreachable)
  }

  /// Updates the addresses of new and changed members. Returns false if a member is gone, so that all have to be redone.
  private mutating func locateArrivals(since old: [Member]) -> Bool {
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
