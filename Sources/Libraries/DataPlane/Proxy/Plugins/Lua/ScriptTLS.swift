import Networking
import Primitives
import SnapshotModel

/// The TLS by which a request has reached a script's workload. A certificate that has failed verification counts as none.
struct ScriptTLS {
  private let session: TLSSession?
  /// The peer's and own identities if they are known without a direct handshake: within a node, or inside a tunnel.
  private let identities: (peer: String, own: String)?

  /// nil for plaintext.
  init?(_ exchange: Exchange, isInbound: Bool, at workload: WorkloadFacts) {
    let caller = exchange.caller
    var peer: String?
    if isInbound, exchange.peers.inbound == nil {
      session = nil
      peer = exchange.peers.source.map { exchange.snapshot.workloads[$0].principal }
    } else {
      session = caller.tls
      if caller.isInner || caller.tls == nil { peer = caller.peer?.identity.description }
    }
    identities = peer.map { ($0, workload.principal) }
    if session == nil, peer == nil { return nil }
  }

  /// The results of one of Envoy's methods.
  subscript(method: String) -> LuaState.Strings {
    let peer = session?.provenChain.first
    let own = session?.ownCertificate
    switch method {
    case "present": return .truth(true)
    case "validated": return .truth(peer != nil || identities != nil)
    case "uriSanPeerCertificate": return identities.map { [Array($0.peer.utf8)] } ?? peer?.uris ?? []
    case "uriSanLocalCertificate": return identities.map { [Array($0.own.utf8)] } ?? own?.uris ?? []
    case "dnsSansPeerCertificate": return peer?.dnsNames ?? []
    case "dnsSansLocalCertificate": return own?.dnsNames ?? []
    case "oidsPeerCertificate": return (peer?.extensionIDs ?? []).map { Array($0.utf8) }
    case "oidsLocalCertificate": return (own?.extensionIDs ?? []).map { Array($0.utf8) }
    case "commonName": return peer?.commonNames ?? []
    case "organizationName": return peer?.organizations ?? []
    case "urlEncodedPemEncodedPeerCertificate": return [TLSSession.escapedPEM(peer.map { [$0] } ?? [])]
    case "urlEncodedPemEncodedPeerCertificateChain": return [TLSSession.escapedPEM(session?.provenChain ?? [])]
    default: return text(method, peer, own).map { [Array($0.utf8)] } ?? []
    }
  }

  private func text(_ method: String, _ peer: Certificate?, _ own: Certificate?) -> String? {
    switch method {
    case "tlsVersion": session?.version
    case "sessionId": session.map { hexString($0.sessionID) }
    case "ciphersuiteString": session?.cipher
    case "ciphersuiteId": session.map { "0x" + hexString([UInt8($0.cipherID >> 8), UInt8($0.cipherID & 0xFF)]) }
    case "subjectLocalCertificate": own?.subject
    case "subjectPeerCertificate": peer?.subject
    case "issuerPeerCertificate": peer?.issuer
    case "serialNumberPeerCertificate": peer.map { hexString($0.serial) }
    case "sha256PeerCertificateDigest": peer.map { hexString($0.fingerprint) }
    case "serialNumberPeerCertificateIssuer": session?.peerIssuer.map { hexString($0.serial) }
    case "sha256PeerCertificateIssuerDigest": session?.peerIssuer.map { hexString($0.fingerprint) }
    case "validFromPeerCertificate": peer.map { String($0.notBefore) }
    case "expirationPeerCertificate": peer.map { String($0.notAfter) }
    default: nil
    }
  }
}
