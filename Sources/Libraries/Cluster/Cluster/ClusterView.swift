import Consensus
import Membership
import Primitives

/// A snapshot of this node's knowledge of the cluster. It is a value type, so a reader's copy never changes.
public struct ClusterView: Sendable {
  /// Sorted by name.
  public var members: [Member]
  public var raft: RaftStatus
  public var control: ControlState
  /// Roles that this node may act under, as of the last change; ask `ClusterRuntime.epoch(of:)` before acting.
  public var heldRoles: [Role]
  public var registry: Registry
  /// Counts changes of the registry on this node.
  public var registryVersion: UInt64
  public var localHealthScore: Int
  /// Seconds by which other nodes' wall clocks are ahead of this one's. Clocks within the tolerance are left out.
  public var clockLeads: [NodeName: Int64] = [:]
  /// Nodes of the cluster file that refused this one, or were refused, because they belong to another cluster.
  public var foreignNodes: [NodeName] = []
  /// What is wrong with this node's copy of the Raft log.
  public var failure: StorageFault?
  /// The nodes that this one may dial, the likeliest address of each first.
  public var dialled: [Seed] = []
  /// The nodes that this one keeps links to, or nil if it links to all.
  public var keptLinks: [NodeName]?
  /// The reason why peers refuse to let this node into the cluster, with the remedy.
  public var exclusion: String?
  public var withdrawal: FencingReason?
  /// The cluster's health as the leader sees it.
  public var health = ClusterHealth()

  /// The diagnosis when this node is alone because the cluster refuses it, or because it founded its own cluster.
  public var apart: String? {
    if let exclusion { return "this node is no member of the cluster: \(exclusion)" }
    // A known member that bootstrapped another cluster has lost its data, so this node may hold the only copy. Advise giving up
    // this node's data only if a stranger has the other cluster, and this node is alone in its own.
    let hasForeignStranger: Bool = foreignNodes.contains { !isTrusted($0) }
    guard hasForeignStranger, !members.contains(where: { $0.state.isLive && $0.name != raft.local }) else { return nil }
    return """
      \(foreignNodes.map(\.string).joined(separator: ", ")) and this node have each begun a cluster of their own; \
      to bring this node into the other one, end it, move its data directory away and start it again
      """
  }

  public func member(_ name: NodeName) -> Member? {
    members[members.partitionPoint { $0.name < name }...].first.flatMap { $0.name == name ? $0 : nil }
  }

  /// The members that are new or in another state than in an earlier view, each with its earlier state.
  public func memberChanges(since old: ClusterView) -> [(member: Member, before: MemberState?)] {
    guard members != old.members else { return [] }
    var changes: [(member: Member, before: MemberState?)] = []
    // Both lists are sorted by name, so one pass through the old list suffices.
    var index: Int = 0
    for member in members {
      while index < old.members.count, old.members[index].name < member.name { index += 1 }
      let before: MemberState? =
        index < old.members.count && old.members[index].name == member.name ? old.members[index].state : nil
      if before != nil { index += 1 }
      if before != member.state { changes.append((member, before)) }
    }
    return changes
  }

  /// Whether the node's CA is in the log and the node is not being removed.
  public func isTrusted(_ node: NodeName) -> Bool {
    control.desiredState(of: node) != .gone && control.trust.nodes.contains(node)
  }
  /// A member that may vote, hold roles and know the join secret.
  public func isControlNode(_ node: NodeName) -> Bool { isTrusted(node) && !control.rights.isWorker(node) }
  public var aliveNodes: [NodeName] { members.filter { $0.state == .alive }.map(\.name) }
  /// Nodes whose workloads this node can call.
  public var callableNodes: Set<NodeName> { Set(aliveNodes.filter { !isUnreachable($0) }) }
  /// Whether the node's mesh port is unreachable (NAT or firewall) from this node, or from a full sample of members.
  public func isUnreachable(_ node: NodeName) -> Bool {
    guard case .node(let entry)? = registry.entry(.node(node))?.content else { return false }
    return entry.unreachableFrom.contains(raft.local) || entry.unreachableFrom.count == MembershipLimits.witnessesMax
  }

  /// Why a running node has no link to the cluster. Refusals of a clone with the same name are ignored.
  public func refusal(of node: NodeName) -> Refusal? {
    health.pollResult.refusals.first { $0.node == node && $0.kind != .copy }
  }

  /// Whether the other live voters still form a majority without this node.
  public func isMajority(without node: NodeName) -> Bool {
    guard raft.configuration.isVoter(node) else { return true }
    let others = raft.configuration.voters.filter { $0 != node && member($0)?.state.isLive == true }
    return others.count >= raft.configuration.quorum
  }

}

extension ClusterChange {
  init(_ touched: AppliedEntry.Touched) {
    self = []
    if touched.contains(.objects) { insert(.objects) }
    if touched.contains(.roles) { insert(.roles) }
    if touched.contains(.trust) { insert(.trust) }
    if touched.contains(.addresses) { insert(.addresses) }
    if touched.contains(.nodes) { insert(.members) }
    if touched.contains(.auxiliary) { insert(.auxiliary) }
  }
}

/// What changed since the last view.
public struct ClusterChange: OptionSet, Sendable {
  public let rawValue: UInt8
  public init(rawValue: UInt8) { self.rawValue = rawValue }
  public static let members = ClusterChange(rawValue: 1)
  public static let objects = ClusterChange(rawValue: 2)
  public static let roles = ClusterChange(rawValue: 4)
  public static let trust = ClusterChange(rawValue: 8)
  public static let addresses = ClusterChange(rawValue: 16)
  public static let registry = ClusterChange(rawValue: 32)
  public static let raft = ClusterChange(rawValue: 64)
  /// Only auxiliary records changed. An `objects` change may include changes to them too.
  public static let auxiliary = ClusterChange(rawValue: 128)
  public static let all = ClusterChange(rawValue: 255)
}
