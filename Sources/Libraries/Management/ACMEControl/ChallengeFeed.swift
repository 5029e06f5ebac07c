import MeshActors
import MeshCompiler
import Proxy

/// Has this node's gateways answer the ACME challenges that are in the log.
package struct ChallengeFeed: SnapshotInput {
  package init() {}

  package func complete(_ state: inout ProxyState, _ round: SnapshotRound, _ compiler: SnapshotCompiler) {
    state.challenges = CertificateRecords.gatewayChallenges(in: round.control)
  }
}
