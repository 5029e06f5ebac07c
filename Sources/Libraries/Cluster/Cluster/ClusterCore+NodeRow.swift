import Membership
import Networking
import Primitives

/// Keeps this node's own row up to date.
extension ClusterCore {
  func renewed(_ identity: NodeIdentity) throws {
    signing.key = identity.key
    nodeRow.certificates = identity.chain.map(\.der)
    try registry.publish(node: nodeRow)
  }

  func report(authorities: AuthorityUse) {
    guard nodeRow.authorities != authorities else { return }
    nodeRow.authorities = authorities
    try? registry.publish(node: nodeRow)
  }

  func report(unreachableFrom nodes: [NodeName]) {
    guard nodeRow.unreachableFrom != nodes else { return }
    nodeRow.unreachableFrom = nodes
    try? registry.publish(node: nodeRow)
  }

  func trustChanged(_ trust: TrustBundle) {
    verifier.update(trust)
    nodeRow.trustBundleVersion = trust.version
    reportSoon()
  }
}
