import Cluster
import Membership
import Primitives

/// Where the nodes are, and which of them can be called. Every changed row asks for that, and hardly any changes it.
struct NodeDirectory {
  /// `ClusterView.callableNodes`.
  private(set) var live: Set<NodeName> = []
  /// The address by which this node reaches each.
  private(set) var addresses: [NodeName: String] = [:]
  private(set) var hosts: [NodeName: [String]] = [:]

  private let local: ClusterLocal
  private var members: [Member] = []
  private var dialled: [Seed] = []
  private var unreachable: Set<NodeName> = []
  private var registryMark: UInt64?

  init(_ local: ClusterLocal) { self.local = local }

  mutating func update(_ view: ClusterView) {
    let hasOtherMembers: Bool = view.members != members
    if hasOtherMembers || view.dialled != dialled {
      (members, dialled) = (view.members, view.dialled)
      locate()
    }
    if followRows(view) || hasOtherMembers { live = Set(view.aliveNodes).subtracting(unreachable) }
  }

  private mutating func locate() {
    var known: [NodeName: NodeHosts] = Dictionary(minimumCapacity: members.count)
    for member in members { known[member.name] = member.hosts }
    // For nodes that have not been seen in this life.
    for seed in [dialled, local.seeds].joined() where known[seed.name] == nil { known[seed.name] = seed.hosts }
    let own: NodeHosts = local.hosts
    addresses = known.mapValues { $0.reached(from: own) ?? $0.first }
    hosts = known.mapValues(\.all)
  }

  /// Whether other nodes than before are unreachable.
  private mutating func followRows(_ view: ClusterView) -> Bool {
    let before: Set<NodeName> = unreachable
    if let changed = registryMark.flatMap(view.registry.keysChanged(since:)) {
      for key in changed where key.kind == .node {
        if view.isUnreachable(key.owner) { unreachable.insert(key.owner) } else { unreachable.remove(key.owner) }
      }
    } else {
      unreachable = Set(view.registry.ownersWithRows.filter(view.isUnreachable))
    }
    registryMark = view.registry.changeMark
    return unreachable != before
  }
}
