import Cluster
import Membership
import Networking

/// Tells which CA has signed a certificate of this node, while an operator's CA comes or goes.
struct LeafIssuers {
  let operatorAuthority: OperatorCA?
  /// The roots of the operator's former CAs.
  let formerRoots: [Certificate]
  let trust: TrustBundle

  var operatorRoots: [Certificate] {
    let present: [Certificate] = operatorAuthority?.roots ?? []
    return present + formerRoots.filter { !present.contains($0) }
  }

  /// Reports which operator's CA this node trusts, and which CA has signed its certificates.
  ///
  /// - Parameter trusted: the id of the operator's CA that the proxy threads trust, or 0 for none.
  func use(by leaves: [Certificate], trusting trusted: UInt64) -> AuthorityUse {
    let certified: UInt64 =
      if let operatorAuthority, leaves.allSatisfy({ operatorAuthority.hasIssued($0) }) {
        operatorAuthority.id
      } else {
        // `.max` stands for a mix of issuers, so that no CA counts as the only one in use.
        leaves.contains { isOfOperator($0) } ? .max : 0
      }
    var use = AuthorityUse(trusted: trusted, certified: certified)
    use.issuers = IssuerRule.issuers(of: leaves)
    return use
  }

  /// Whether the certificate has to be renewed because another CA signs now.
  func isOfFormerAuthority(_ leaf: Certificate, in view: ClusterView) -> Bool {
    if let operatorAuthority { return !operatorAuthority.hasIssued(leaf) && view.maySign(operatorAuthority.id) }
    return !formerRoots.isEmpty && isOfOperator(leaf)
  }

  private func isOfOperator(_ leaf: Certificate) -> Bool {
    if operatorAuthority?.hasIssued(leaf) == true { return true }
    let roots: [Certificate] = operatorRoots
    return !roots.isEmpty && !trust.authorities.contains { leaf.isIssued(by: $0) && !roots.contains($0) }
  }
}
