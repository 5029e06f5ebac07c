import Consensus
import Membership
import Primitives

/// What this node has learnt about its peers from opening links: which are connected, which were refused, and how their clocks
/// differ.
struct LinkLedger {
  private(set) var linked: Set<NodeName> = []
  /// How many seconds each peer's wall clock was ahead when it connected. Only skew beyond the tolerance is recorded.
  private(set) var clockLeads: [NodeName: Int64] = [:]
  /// Nodes that belong to a different cluster with the same name, and when their links were last refused for that.
  private var foreign: [NodeName: Instant] = [:]
  private var refusals = Refusals()
  /// Each node's CAs as of the last time the log was checked.
  private var trusted = TrustAnchors()

  /// - Parameter hosts: the addresses at which earlier refusals of the node no longer count.
  mutating func opened(to node: NodeName, at hosts: [String]) {
    linked.insert(node)
    refusals.linked(node, at: hosts)
    foreign[node] = nil
  }

  mutating func closed(to node: NodeName) {
    linked.remove(node)
    clockLeads[node] = nil
  }

  mutating func noteClock(of node: NodeName, lead: Int64) { clockLeads[node] = lead == 0 ? nil : lead }

  // MARK: Refusals

  mutating func note(_ refusal: Refusal, at now: Instant) { refusals.note(refusal, at: now) }

  func lastingRefusals(at now: Instant) -> [Refusal] { refusals.lasting(at: now) }

  /// Notes a node of another cluster, and returns whether it is new. Ignores a peer that merely claims the name of a linked node.
  mutating func noteForeign(_ node: NodeName, at now: Instant) -> Bool {
    guard !linked.contains(node) else { return false }
    foreign = foreign.filter { now - $0.value < ClusterLimits.foreignNodeLife }
    return foreign.updateValue(now, forKey: node) == nil
  }

  func foreignNodes(among seeds: [Seed], at now: Instant) -> [NodeName] {
    foreign.keys.filter { node in isForeign(node, at: now) && seeds.contains { $0.name == node } }.sorted()
  }

  private func isForeign(_ node: NodeName, at now: Instant) -> Bool {
    foreign[node].map { now - $0 < ClusterLimits.foreignNodeLife } ?? false
  }

  func bars(_ node: NodeName, at host: String, now: Instant) -> Bool {
    isForeign(node, at: now) || refusals.bars(node, at: host, now: now)
  }

  // MARK: Trust

  /// Whether the log has more nodes than when it was last checked.
  func hasGrown(_ trust: TrustAnchors) -> Bool { trust.nodes.count > trusted.nodes.count }

  /// Takes the log's CAs. Returns the linked nodes that the log did not know before, and the nodes whose CAs were all removed.
  mutating func follow(_ trust: TrustAnchors) -> (newlyKnown: Set<NodeName>, replaced: [NodeName]) {
    let before = exchange(&trusted, with: trust)
    let newlyKnown = linked.filter { trust.nodes.contains($0) && !before.nodes.contains($0) }
    return (newlyKnown, trust.nodesReplaced(since: before))
  }
}
