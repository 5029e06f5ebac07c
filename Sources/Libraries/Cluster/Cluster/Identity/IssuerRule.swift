import Consensus
import Membership
import Networking
import Primitives

/// Decides who may hold the certificate-authority role. A new CA signs nothing until every live node reports trusting it, or some
/// would reject its certificates.
public enum IssuerRule {
  /// Returns the nodes whose CA every live member trusts.
  ///
  /// - Parameter bundleVersions: the trust bundle version of each live member, or 0 where it is not known yet.
  static func issuers(anchors: [TrustAnchor], bundleVersions: [UInt64]) -> Set<NodeName> {
    guard let oldest = bundleVersions.min() else { return [] }
    // A renewed CA keeps its key, so what it signs also verifies under its previous certificate.
    let first = Dictionary(anchors.map { ($0.node, $0.added.number) }, uniquingKeysWith: min)
    return Set(first.filter { $0.value <= oldest }.keys)
  }

  /// Whether adding, removing or changing this registry entry may alter `bundleVersions`.
  static func isConcerned(byChangeFrom old: RegistryEntry.Content?, to new: RegistryEntry.Content?) -> Bool {
    func version(_ content: RegistryEntry.Content?) -> UInt64? {
      if case .node(let entry)? = content { entry.trustBundleVersion } else { nil }
    }
    return version(old) != version(new)
  }

  /// Old CA certificates whose renewal every live node trusts. Removing them makes room for the next renewal.
  static func replaced(anchors: [TrustAnchor], bundleVersions: [UInt64]) -> [TrustAnchor] {
    guard let oldest = bundleVersions.min() else { return [] }
    let anchorsOfRenewedNodes: [[TrustAnchor]] = Dictionary(grouping: anchors, by: \.node).values.filter { $0.count > 1 }
    return anchorsOfRenewedNodes.flatMap { anchorsOfNode -> [TrustAnchor] in
      let trustedByAll: [TrustAnchor] = anchorsOfNode.filter { $0.added.number <= oldest }
      return superseded(among: trustedByAll)
    }.sorted { $0.added < $1.added }
  }

  /// Returns those of one node's anchors for which the list also has a newer renewal.
  private static func superseded(among anchors: [TrustAnchor]) -> [TrustAnchor] {
    let parsed: [(anchor: TrustAnchor, certificate: Certificate)] = anchors.compactMap { anchor in
      anchor.parsed.map { (anchor: anchor, certificate: $0) }
    }
    // After a clock jump a node may renew its CA twice in a second, so that both certificates expire together. Then the one
    // added later counts as newer. If the node uses the earlier certificate, it announces that one again.
    return parsed.filter { old in
      parsed.contains { new in
        let isNewer: Bool = (new.certificate.notAfter, new.anchor.added) > (old.certificate.notAfter, old.anchor.added)
        return isNewer && new.certificate.isRenewal(of: old.certificate)
      }
    }.map(\.anchor)
  }

  /// Returns the ids of these certificates' issuers, for `AuthorityUse.issuers`.
  public static func issuers(of leaves: [Certificate]) -> [UInt64] {
    Array(Set(leaves.map { FNV1a.hash(Array($0.issuer.utf8)) }).sorted().prefix(RegistryLimits.issuersMax))
  }

  /// Whether one of these CAs has signed a certificate of the node or of its workloads.
  static func dependsOn(_ subjects: Set<String>, _ entry: NodeRegistryEntry) -> Bool {
    if subjects.contains(where: { entry.authorities.issuers.contains(FNV1a.hash(Array($0.utf8))) }) {
      return true
    }
    return entry.certificates.first.flatMap { try? Certificate(der: $0) }.map { subjects.contains($0.issuer) } ?? false
  }
}

extension ClusterView {
  /// The subjects of the CAs of nodes that are about to be removed, whose issued certificates will soon be invalid.
  public var leavingAuthorities: Set<String> {
    guard control.desiredStates.values.contains(.gone) else { return [] }
    let leaving = control.trust.anchors.filter {
      control.desiredState(of: $0.node) == .gone && !control.rights.isWorker($0.node)
    }
    return Set(leaving.compactMap { $0.parsed?.subject })
  }

  /// The nodes, live or not, that have a certificate from a CA that is about to be removed.
  public var nodesToRenew: [NodeName] {
    let leaving = leavingAuthorities
    guard !leaving.isEmpty else { return [] }
    return registry.nodes.filter { control.desiredState(of: $0.owner) != .gone && IssuerRule.dependsOn(leaving, $0.entry) }.map(
      \.owner)
  }

  /// Whether the trust bundle has several certificates for one node's CA.
  public var hasRenewedAuthorities: Bool {
    // The anchors are sorted by node, so comparing neighbours is enough.
    zip(control.trust.anchors, control.trust.anchors.dropFirst()).contains { $0.node == $1.node }
  }

  /// The CAs in the trust bundle that the certificate-authority role may remove.
  public func replacedAuthorities(by progress: [NodeName: NodeProgress]) -> [TrustAnchor] {
    let anchors = control.trust.anchors
    let versions = members.filter { $0.state.isLive && !control.rights.isWorker($0.name) }.map {
      progress[$0.name]?.trustBundleVersion ?? 0
    }
    return IssuerRule.replaced(anchors: anchors, bundleVersions: versions)
  }
}
