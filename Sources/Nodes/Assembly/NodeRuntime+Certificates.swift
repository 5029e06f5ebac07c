import Admin
import Cluster
import Consensus
import MeshActors
import Networking
import NodeSetup
import Primitives
import Problems
import Proxy
import SnapshotModel

extension NodeRuntime {
  var certificates: [HeldCertificate] { get async { await certificates(withOtherNodes: true) } }

  /// Lists the certificates that this node presents or trusts.
  ///
  /// - Parameter withOtherNodes: whether to include the CAs of other nodes, which are the same on every node.
  private func certificates(withOtherNodes: Bool) async -> [HeldCertificate] {
    let holdings = await identities.holdings
    let renewal = "it should have been renewed by now; look at the notes of: mesh-node status"
    let leaves =
      [(HeldCertificate.Kind.node, "\(holdings.node.id)", holdings.node.leaf)]
      + holdings.workloads.sorted { $0.key < $1.key }.map { (HeldCertificate.Kind.workload, "\($0.value.id)", $0.value.leaf) }
    let meshCertificates = leaves.compactMap { kind, name, leaf in
      leaf.map { HeldCertificate(name: name, kind: kind, certificate: $0, remedy: renewal) }
    }
    let operators = parts.authority.operatorAuthority
    let operatorChain = (operators?.above ?? []).map {
      HeldCertificate(
        name: $0.subject, kind: .ca, certificate: $0,
        remedy: "no certificate lasts longer; take a renewed authority before: mesh-node cert ca use FOLDER")
    }
    let anchors = cluster.view.control.trust.anchors.compactMap { anchor in anchor.parsed.map { ($0, anchor.node) } }
    let owners = Dictionary(anchors + [(parts.authority.certificate, node.name)]) { first, _ in first }
    let authorities = holdings.trust.authorities.compactMap { authority -> HeldCertificate? in
      guard let owner = owners[authority], withOtherNodes || owner == node.name else { return nil }
      return HeldCertificate(
        name: authority.subject, kind: .ca, certificate: authority,
        remedy: "\(owner) renews it while it runs; start that node, or, if it is gone for good: mesh-node node forget \(owner)")
    }
    let listeners = await snapshots.serving?.snapshot.gateways ?? []
    return meshCertificates + gatewayCertificates.held(by: listeners, files: proxy.tlsFiles) + operatorChain + authorities
  }

  nonisolated var nodeAuthorities: [Certificate] { parts.nodeAuthorities(in: cluster.view.control) }

  var certificateSpans: [CertificateSpan] {
    get async { await certificates(withOtherNodes: false).map(\.span) }
  }

  /// The certificate and clock problems that break calls between nodes.
  func certificateFaults(in serving: ServedSnapshot) async -> [Problem] {
    let nodeIdentity = serving.certificates?.node ?? parts.identity
    let workloads = serving.certificates?.workloads ?? [:]
    let now = parts.clock.seconds
    let remedy = "see that the voters have a quorum, and that all hosts follow one time server"
    var faults: [Problem] = []
    if nodeIdentity.hasLapsed || nodeIdentity.leaf?.isValid(at: now) != true {
      let text = "the certificate of this node is no longer valid, and the certificate authority has not renewed it yet"
      faults.append(Problem(.certificateInvalid, text, severity: .notReady, remedy: remedy))
    }
    // A new workload awaiting its first certificate is merely `starting`, and does not affect the others.
    let ofGateways = await gateways.needs.accounts.keys
    for account in Set(workloads.filter { $0.value.leaf != nil }.keys).union(ofGateways).sorted() {
      let leaf = workloads[account]?.leaf
      guard let defect = CertificateDefect(of: leaf, at: now) else { continue }
      let text = "the certificate of service account \(account) \(defect)"
      faults.append(
        leaf == nil
          ? Problem(.starting, text, scope: .local) : Problem(.certificateInvalid, text, severity: .notReady, remedy: remedy))
    }
    let life = nodeIdentity.leaf.map { $0.notAfter - $0.notBefore } ?? 0
    if let fault = cluster.view.clockFault(certificateLife: life) {
      faults.append(Problem(.clockSkew, fault, severity: .notReady, scope: .local))
    }
    return faults
  }
}
