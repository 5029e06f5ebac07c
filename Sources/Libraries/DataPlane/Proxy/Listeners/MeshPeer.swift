import Primitives

/// The peer of a mesh connection, from its verified certificate.
final class MeshPeer {
  let identity: SPIFFEID
  /// The server name the client asked for: `<port>.<workload>.<namespace>.workload.mesh`; empty when it asked for none, as
  /// ztunnel does: then the authority of its CONNECT names the workload.
  let serverName: [UInt8]
  /// SHA-256 of the certificate, in hexadecimal.
  let certificateHash: String
  /// Whether the peer belongs to another site or trust domain.
  let isForeign: Bool
  /// The caller's node, as the first request names it, often before the registry has the calling workload. It is not verified,
  /// so it only tells when to ask whether this connection still works.
  var claimedNode: String?
  private var lastTarget: (generation: UInt64, target: InboundTarget?)?

  init(identity: SPIFFEID, serverName: [UInt8], certificateHash: String, isForeign: Bool) {
    self.isForeign = isForeign
    self.identity = identity
    self.serverName = serverName
    self.certificateHash = certificateHash
  }

  /// The same peer at another port.
  func asking(for serverName: [UInt8]) -> MeshPeer {
    MeshPeer(identity: identity, serverName: serverName, certificateHash: certificateHash, isForeign: isForeign)
  }

  /// The port that its server name stands for, looked up once for each state.
  func target(in state: ServingState) -> InboundTarget? {
    if lastTarget?.generation != state.generation {
      lastTarget = (state.generation, state.inboundTarget(serverName: serverName))
    }
    return lastTarget?.target
  }
}
