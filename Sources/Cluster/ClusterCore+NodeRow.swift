import Membership
import Networking
import Primitives

/// Keeps this node's own row up to date.
extension ClusterCore {
  func report(revisionServed: UInt64) {
    guard nodeRow.revisionServed != revisionServed else { return }
    nodeRow.revisionServed = revisionServed
    guard !isReporting else { return }
    isReporting = true
    // For people who look: a signed row for each of many changes would cost every node more than the changes themselves.
    loop.schedule(after: .milliseconds(Int.random(in: ClusterLimits.reportDelay))) { [weak self] in
      guard let self, !isStopped else { return }
      isReporting = false
      try? registry.publish(node: nodeRow)
    }
  }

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
    try? registry.publish(node: nodeRow)
  }
}
