import Membership
import Networking
import Primitives

/// Keeps this node's own registry entry up to date.
extension ClusterCore {
  func renewed(_ identity: NodeIdentity) throws {
    signing.key = identity.key
    nodeEntry.certificates = identity.chain.map(\.der)
    try registry.publish(node: nodeEntry)
  }

  func report(authorities: AuthorityUse) {
    guard nodeEntry.authorities != authorities else { return }
    nodeEntry.authorities = authorities
    try? registry.publish(node: nodeEntry)
  }

  func report(unreachableFrom nodes: [NodeName]) {
    guard nodeEntry.unreachableFrom != nodes else { return }
    nodeEntry.unreachableFrom = nodes
    try? registry.publish(node: nodeEntry)
  }

  func trustChanged(_ trust: TrustBundle) {
    verifier.update(trust)
    nodeEntry.trustBundleVersion = trust.version
    reportSoon()
  }
}
