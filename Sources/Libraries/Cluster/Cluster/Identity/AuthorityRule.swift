import Consensus
import Membership
import Primitives

/// How the nodes go over from one authority to another without a request that fails: a new one signs nothing before all trust it, and an
/// operator's former one is trusted until no certificate of it is left. The nodes' own authorities are always trusted.
enum AuthorityRule {
  /// Whether an operator's authority may sign.
  ///
  /// - Parameter uses: of all live nodes.
  static func maySign(_ authority: UInt64, _ uses: [AuthorityUse]) -> Bool {
    !uses.isEmpty && uses.allSatisfy { $0.trusted == authority }
  }

  /// Whether no certificate of another authority is left; 0 are the nodes' own.
  static func isAlone(_ authority: UInt64, _ uses: [AuthorityUse]) -> Bool {
    uses.allSatisfy { $0.certified == authority && $0.trusted == authority }
  }
}

extension ClusterView {
  /// What live nodes say of authorities; nil while one of them has said nothing at all.
  private var authorityUses: [(node: NodeName, use: AuthorityUse)]? { authorityUses(withWorkers: true) }

  private func authorityUses(withWorkers: Bool) -> [(node: NodeName, use: AuthorityUse)]? {
    let rows = Dictionary(registry.nodes.map { ($0.owner, $0.row) }) { first, _ in first }
    var uses: [(node: NodeName, use: AuthorityUse)] = []
    for member in members where member.state.isLive && (withWorkers || !control.rights.isWorker(member.name)) {
      guard let row = rows[member.name] else { return nil }
      uses.append((member.name, row.authorities))
    }
    return uses
  }

  /// The first certificates wait for worker nodes, too. Later their word no longer counts: they could undo the change.
  public func maySign(_ authority: UInt64) -> Bool {
    let hasBegun = registry.nodes.contains { $0.row.authorities.certified == authority && !control.rights.isWorker($0.owner) }
    return authorityUses(withWorkers: !hasBegun).map { AuthorityRule.maySign(authority, $0.map { $0.use }) } ?? false
  }

  public func isAlone(_ authority: UInt64) -> Bool {
    authorityUses.map { AuthorityRule.isAlone(authority, $0.map { $0.use }) } ?? false
  }

  /// Live nodes that have certificates of another authority.
  public func nodesWithout(_ authority: UInt64) -> [NodeName] {
    authorityUses?.filter { $0.use.certified != authority }.map(\.node) ?? aliveNodes
  }
}
