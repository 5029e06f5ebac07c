import Consensus
import Membership
import Networking
import Primitives

/// Who may hold the certificate-authority role: a new authority signs nothing before every live node has said that it
/// trusts it, or some would refuse what it signs.
public enum IssuerRule {
  /// - Parameter bundleVersions: of the trust bundle of every live member; 0 where it is not known yet.
  static func issuers(anchors: [TrustAnchor], bundleVersions: [UInt64]) -> Set<NodeName> {
    guard let oldest = bundleVersions.min() else { return [] }
    // A renewed authority has its key, and what it signs is good under the certificate before as well.
    let first = Dictionary(anchors.map { ($0.node, $0.added.number) }, uniquingKeysWith: min)
    return Set(first.filter { $0.value <= oldest }.keys)
  }

  /// Whether a row that comes, goes or changes may alter `bundleVersions`.
  static func isConcerned(byChangeFrom old: Row.Content?, to new: Row.Content?) -> Bool {
    func version(_ content: Row.Content?) -> UInt64? {
      if case .node(let row)? = content { row.trustBundleVersion } else { nil }
    }
    return version(old) != version(new)
  }

  /// Authorities whose renewed certificate every live node trusts: they are needed no more, and make room for the next renewal.
  static func replaced(anchors: [TrustAnchor], bundleVersions: [UInt64]) -> [TrustAnchor] {
    guard let oldest = bundleVersions.min() else { return [] }
    return Dictionary(grouping: anchors, by: \.node).values.filter { $0.count > 1 }.flatMap { own -> [TrustAnchor] in
      let known = own.filter { $0.added.number <= oldest }.compactMap { anchor in anchor.parsed.map { (anchor, $0) } }
      // After a jump of its clock a node may renew twice in one second. If the earlier one is in use, the node announces it again.
      return known.filter { old in
        known.contains { ($0.1.notAfter, $0.0.added) > (old.1.notAfter, old.0.added) && $0.1.isRenewal(of: old.1) }
      }.map(\.0)
    }.sorted { $0.added < $1.added }
  }

  /// For `AuthorityUse.issuers`.
  public static func issuers(of leaves: [Certificate]) -> [UInt64] {
    Array(Set(leaves.map { FNV1a.hash(Array($0.issuer.utf8)) }).sorted().prefix(RegistryLimits.issuersMax))
  }

  /// Whether one of these CAs has signed a certificate of the node or of its workloads.
  static func dependsOn(_ subjects: Set<String>, _ row: NodeRow) -> Bool {
    if subjects.contains(where: { row.authorities.issuers.contains(FNV1a.hash(Array($0.utf8))) }) {
      return true
    }
    return row.certificates.first.flatMap { try? Certificate(der: $0) }.map { subjects.contains($0.issuer) } ?? false
  }
}

extension ClusterView {
  /// Subjects of the authorities of nodes that are about to be forgotten: what they have signed is good for a moment only.
  public var leavingAuthorities: Set<String> {
    guard control.postures.values.contains(.gone) else { return [] }
    let leaving = control.trust.anchors.filter { control.posture(of: $0.node) == .gone && !control.rights.isWorker($0.node) }
    return Set(leaving.compactMap { $0.parsed?.subject })
  }

  /// Nodes with a certificate of such an authority, alive or not.
  public var nodesToRenew: [NodeName] {
    let leaving = leavingAuthorities
    guard !leaving.isEmpty else { return [] }
    return registry.nodes.filter { control.posture(of: $0.owner) != .gone && IssuerRule.dependsOn(leaving, $0.row) }.map(
      \.owner)
  }

  /// Whether the trust bundle has several certificates of one node's authority.
  public var hasRenewedAuthorities: Bool {
    // Sorted by node.
    zip(control.trust.anchors, control.trust.anchors.dropFirst()).contains { $0.node == $1.node }
  }

  /// Authorities in the trust bundle that the certificate-authority role may remove.
  public func replacedAuthorities(by progress: [NodeName: NodeProgress]) -> [TrustAnchor] {
    let anchors = control.trust.anchors
    let versions = members.filter { $0.state.isLive && !control.rights.isWorker($0.name) }.map {
      progress[$0.name]?.trustBundleVersion ?? 0
    }
    return IssuerRule.replaced(anchors: anchors, bundleVersions: versions)
  }
}
