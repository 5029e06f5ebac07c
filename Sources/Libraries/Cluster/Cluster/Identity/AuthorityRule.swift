import Consensus
import Membership
import Primitives

/// Rules for rotating CAs without failed requests: a new CA signs nothing until all nodes trust it, and a former operator CA
/// stays trusted until none of its certificates remain. The nodes' own CAs are always trusted.
enum AuthorityRule {
  /// Whether an operator's CA may sign.
  ///
  /// - Parameter uses: the CA usage that each live node reports.
  static func maySign(_ authority: UInt64, _ uses: [AuthorityUse]) -> Bool {
    !uses.isEmpty && uses.allSatisfy { $0.trusted == authority }
  }

  /// Whether no certificate from another CA remains. The id 0 means the nodes' own CAs.
  static func isAlone(_ authority: UInt64, _ uses: [AuthorityUse]) -> Bool {
    uses.allSatisfy { $0.certified == authority && $0.trusted == authority }
  }
}

extension ClusterView {
  /// The CA usage that each live node reports, or nil while any of them has not reported.
  private var authorityUses: [(node: NodeName, use: AuthorityUse)]? { authorityUses(withWorkers: true) }

  private func authorityUses(withWorkers: Bool) -> [(node: NodeName, use: AuthorityUse)]? {
    let entries = Dictionary(registry.nodes.map { ($0.owner, $0.entry) }) { first, _ in first }
    var uses: [(node: NodeName, use: AuthorityUse)] = []
    for member in members where member.state.isLive && (withWorkers || !control.rights.isWorker(member.name)) {
      guard let entry = entries[member.name] else { return nil }
      uses.append((member.name, entry.authorities))
    }
    return uses
  }

  /// A CA starts signing only once worker nodes trust it too. After that they are ignored, so they cannot undo the change.
  public func maySign(_ authority: UInt64) -> Bool {
    let hasBegun = registry.nodes.contains { $0.entry.authorities.certified == authority && !control.rights.isWorker($0.owner) }
    return authorityUses(withWorkers: !hasBegun).map { AuthorityRule.maySign(authority, $0.map { $0.use }) } ?? false
  }

  public func isAlone(_ authority: UInt64) -> Bool {
    authorityUses.map { AuthorityRule.isAlone(authority, $0.map { $0.use }) } ?? false
  }

  /// The live nodes that have certificates from another CA.
  public func nodesWithout(_ authority: UInt64) -> [NodeName] {
    authorityUses?.filter { $0.use.certified != authority }.map(\.node) ?? aliveNodes
  }
}
