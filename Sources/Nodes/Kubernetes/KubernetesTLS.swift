import AdminProtocol
import Cluster
import Consensus
import HTTPServer
import Networking
import NodeSetup
import Primitives

/// The Kubernetes API's server certificate and client CAs, refreshed when a new connection finds them outdated. Used only on the
/// server's event loop.
final class KubernetesTLS: ServerSecurity {
  private let parts: NodeParts
  private let cluster: ClusterRuntime
  private let host: IPAddress
  private var current: (context: TLSContext, trust: AppendOnlyTrustBundle, use: Range<Int64>)?

  init(parts: NodeParts, cluster: ClusterRuntime, host: IPAddress) {
    self.parts = parts
    self.cluster = cluster
    self.host = host
  }

  func context() -> TLSContext? {
    let now = parts.clock.seconds
    let version = cluster.view.control.trust.version.number
    if let current, current.use.contains(now), current.trust.bundle.version == version { return current.context }
    do {
      let bundle = try TrustBundle(
        trustDomain: parts.file.trustDomain, authorities: parts.nodeAuthorities(in: cluster.view.control), version: version)
      if let current, current.use.contains(now), current.trust.grow(to: bundle) { return current.context }
      let key = PrivateKey.generate()
      let lifetime = parts.file.certificates.node
      let subject = NamedSubject.server(name: try DNSLabel(KubernetesAccess.tlsServerName), addresses: [host])
      let chain = try parts.authority.issue(to: key.publicKey, subject: subject, now: now, lifetime: lifetime)
      let trust = AppendOnlyTrustBundle(bundle)
      // A refused client gets a 401 that says what to do, instead of a TLS alert.
      let context = try TLSContext.server(
        identity: TLSIdentity(chain: chain, key: key), trust: .reported(trust), protocols: ["http/1.1"])
      current = (context, trust, now..<now + Int64(lifetime.inSeconds) / 2)
      return context
    } catch {
      parts.log.error("the Kubernetes API has no certificate: \(error)")
      return nil
    }
  }

  func verifiedClient(_ chain: [Certificate]) -> Certificate? {
    try? current?.trust.bundle.verifyClient(chain: chain, at: parts.clock.seconds)
  }
}

extension NodeParts {
  /// Excludes CAs added by the configuration, so that write access to it does not allow issuing user certificates.
  func nodeAuthorities(in control: ControlState) -> [Certificate] {
    let own = authority.certificate
    return (control.rights.isWorker(node.name) ? [] : [own]) + control.signingAuthorities.filter { $0 != own }
  }
}
