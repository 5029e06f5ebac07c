import Admin
import Cluster
import Consensus
import HTTPServer
import Networking
import Primitives

/// The certificate of the Kubernetes API and the authorities of its users, renewed when a connection finds them outdated. Confined to
/// the server's loop.
final class KubernetesTLS: ServerSecurity {
  private let node: NodeRuntime
  private let host: IPAddress
  private var current: (context: TLSContext, trust: GrowingTrust, use: Range<Int64>)?

  init(node: NodeRuntime, host: IPAddress) {
    self.node = node
    self.host = host
  }

  func context() -> TLSContext? {
    let now = node.parts.clock.seconds
    let version = node.cluster.view.control.trust.version.number
    if let current, current.use.contains(now), current.trust.bundle.version == version { return current.context }
    do {
      let bundle = try TrustBundle(trustDomain: node.file.trustDomain, authorities: node.nodeAuthorities, version: version)
      if let current, current.use.contains(now), current.trust.grow(to: bundle) { return current.context }
      let key = PrivateKey.generate()
      let lifetime = node.file.certificates.node
      let subject = NamedSubject.server(name: try DNSLabel(KubernetesAccess.tlsServerName), addresses: [host])
      let chain = try node.parts.authority.issue(to: key.publicKey, subject: subject, now: now, lifetime: lifetime)
      let trust = GrowingTrust(bundle)
      // A refused client gets a 401 that says what to do, instead of a TLS alert.
      let context = try TLSContext.server(
        identity: TLSIdentity(chain: chain, key: key), trust: .reported(trust), protocols: ["http/1.1"])
      current = (context, trust, now..<now + Int64(lifetime.inSeconds) / 2)
      return context
    } catch {
      node.log.error("the Kubernetes API has no certificate: \(error)")
      return nil
    }
  }

  func verifiedClient(_ chain: [Certificate]) -> Certificate? {
    try? current?.trust.bundle.verifyClient(chain: chain, at: node.parts.clock.seconds)
  }
}
