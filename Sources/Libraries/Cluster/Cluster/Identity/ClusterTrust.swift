import Consensus
import Networking
import Primitives

/// Which CAs are trusted. A control node's CA may sign any identity, and a worker node's only its own name.
extension ControlState {
  /// The control nodes' CAs, which are the only ones in bundles for workloads, users or other meshes.
  public var signingAuthorities: [Certificate] { Self.certificates(trust.anchors.filter { !rights.isWorker($0.node) }) }

  private static func certificates(_ anchors: some Sequence<TrustAnchor>) -> [Certificate] {
    anchors.compactMap(\.parsed).filter(\.isAuthority)
  }

  /// Builds a node's trust bundle. A control node trusts its own CA even before it is in the log.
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

  /// The `NodeMark` for certificates issued to the node now, or nil while its CA is not in the log.
  public func mark(of node: NodeName) throws(CertificateError) -> NodeMark? {
    guard let anchor = trust.anchors(of: node).max(by: { $0.added < $1.added }) else { return nil }
    // Use the current version for a worker node, so that peers unaware of its newly allowed identities do not reject it.
    let since = rights.isWorker(node) ? trust.version : anchor.added
    guard let certificate = anchor.parsed else { throw .malformed("the certificate") }
    return NodeMark(authority: try certificate.publicKey, since: since.number)
  }

  /// Why a certificate cannot be a worker node's CA, on joining or renewal. Nil if it can.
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
  /// Returns the denial if a worker node is not allowed to host this service account, and otherwise nil.
  public func denial(toHost namespace: DNSLabel, account: DNSLabel, on node: NodeName) -> DeniedAction? {
    guard !mayHost(node, namespace: namespace, account: account) else { return nil }
    return DeniedAction(
      .node(node), mayNot: "run workloads as \(namespace)/\(account)", needs: "a grant for that service account",
      remedy: remedy(granting: "\(namespace)/\(account)", to: node))
  }

  /// Returns the CLI command that allows a worker node to host another namespace or service account.
  public func remedy(granting entry: String, to node: NodeName) -> String {
    let entries = (workers[node]?.entries.map(\.description) ?? []) + [entry]
    return "on a control node: mesh-node node grant \(node) \(entries.map { "--allow \($0)" }.joined(separator: " "))"
  }
}
