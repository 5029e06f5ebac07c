import Consensus
import Networking
import Primitives

/// Whose certificates are believed. Control nodes may sign every identity; a worker node's authority proves its own name alone.
extension ControlState {
  /// The authorities of the control nodes: the only ones that go into a bundle for workloads, users or other meshes.
  public var signingAuthorities: [Certificate] { Self.certificates(trust.anchors.filter { !rights.isWorker($0.node) }) }

  private static func certificates(_ anchors: some Sequence<TrustAnchor>) -> [Certificate] {
    anchors.compactMap(\.parsed).filter(\.isAuthority)
  }

  /// The bundle of a node. A control node trusts its own authority, also before the log has it.
  public func trustBundle(
    of node: NodeName, own: Certificate, trustDomain: String, operatorRoots: [Certificate]
  ) throws(CertificateError) -> TrustBundle {
    ParsedAnchors.trim(to: trust)
    var authorities = signingAuthorities
    if !rights.isWorker(node), !authorities.contains(own) { authorities.append(own) }
    let workers = rights.workers.sorted { $0.key < $1.key }.map { name, grant in
      KnownNodes.Worker(
        name: name, authorities: Self.certificates(trust.anchors(of: name)), grant: Set(grant.entries.map(\.description)))
    }
    let version = trust.version.number
    return try TrustBundle(
      trustDomain: trustDomain, aliases: WorkloadDomains(in: self, nodeDomain: trustDomain).all.subtracting([trustDomain]),
      authorities: authorities + operatorRoots, version: version,
      nodes: KnownNodes(authorities: authorities, workers: workers, version: version))
  }

  /// The mark of the certificates that a node gets now; nil while the log has no authority of it.
  public func mark(of node: NodeName) throws(CertificateError) -> NodeMark? {
    guard let anchor = trust.anchors(of: node).max(by: { $0.added < $1.added }) else { return nil }
    // A peer that has not heard of a wider grant yet must not refuse its certificates.
    let since = rights.isWorker(node) ? trust.version : anchor.added
    guard let certificate = anchor.parsed else { throw .malformed("the certificate") }
    return NodeMark(authority: try certificate.publicKey, since: since.number)
  }

  /// Why a certificate cannot be the authority of a worker node, at its join or as a renewal; nil when it can.
  ///
  /// The key of an authority identifies its node in every `NodeMark`, and the subject selects it when a chain is built.
  public func refusal(ofAuthority der: [UInt8], forWorker node: NodeName) -> String? {
    guard let offered = try? Certificate(der: der), offered.isAuthority, offered.isSelfSigned, let key = try? offered.publicKey
    else { return "the CA of a worker node has to be signed by its own key" }
    for anchor in trust.anchors {
      guard let known = anchor.parsed else { continue }
      if anchor.node == node {
        guard offered.isRenewal(of: known) else { return "a worker node's CA keeps its key and subject when it is renewed" }
      } else if offered.hasSubject(of: known) || (try? known.publicKey) == key {
        return "the CA of \(node) has the key or subject of the CA of \(anchor.node)"
      }
    }
    return nil
  }
}

extension Rights {
  /// The refusal of an identity that a worker node is not granted; nil where the node may have it.
  public func denial(toHost namespace: DNSLabel, account: DNSLabel, on node: NodeName) -> DeniedAct? {
    guard !mayHost(node, namespace: namespace, account: account) else { return nil }
    return DeniedAct(
      .node(node), mayNot: "run workloads as \(namespace)/\(account)", needs: "a grant for that service account",
      remedy: remedy(granting: "\(namespace)/\(account)", to: node))
  }

  /// The command that adds an entry to a worker node's grant.
  public func remedy(granting entry: String, to node: NodeName) -> String {
    let entries = (workers[node]?.entries.map(\.description) ?? []) + [entry]
    return "on a control node: mesh-node node grant \(node) \(entries.map { "--allow \($0)" }.joined(separator: " "))"
  }
}
