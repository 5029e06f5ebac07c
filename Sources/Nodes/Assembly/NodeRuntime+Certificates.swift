import Admin
import Cluster
import Consensus
import MeshActors
import Networking
import Primitives
import Problems
import Proxy
import SnapshotModel

extension NodeRuntime {
  var certificates: [HeldCertificate] { get async { await certificates(withOtherNodes: true) } }

  /// - Parameter withOtherNodes: their CAs, which all nodes have alike.
  private func certificates(withOtherNodes: Bool) async -> [HeldCertificate] {
    let holdings = await identities.holdings
    let renewal = "it should have been renewed by now; look at the notes of: mesh-node status"
    let leaves =
      [(HeldCertificate.Kind.node, "\(holdings.node.id)", holdings.node.leaf)]
      + holdings.workloads.sorted { $0.key < $1.key }.map { (HeldCertificate.Kind.workload, "\($0.value.id)", $0.value.leaf) }
    let own = leaves.compactMap { kind, name, leaf in
      leaf.map { HeldCertificate(name: name, kind: kind, certificate: $0, remedy: renewal) }
    }
    let operators = parts.authority.operatorAuthority
    let above = (operators?.above ?? []).map {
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
    return own + (await snapshots.serving?.snapshot.gatewayCertificates ?? []) + above + authorities
  }

  nonisolated var nodeAuthorities: [Certificate] { parts.nodeAuthorities(in: cluster.view.control) }

  var certificateSpans: [CertificateSpan] {
    get async { await certificates(withOtherNodes: false).map(\.span) }
  }

  /// The certificate and clock problems that break calls between nodes.
  func certificateFaults(in serving: ServedSnapshot) async -> [Problem] {
    let own = serving.certificates?.node ?? parts.identity
    let workloads = serving.certificates?.workloads ?? [:]
    let now = parts.clock.seconds
    let remedy = "see that the voters have a quorum, and that all hosts follow one time server"
    var faults: [Problem] = []
    if own.hasLapsed || own.leaf?.isValid(at: now) != true {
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
    let life = own.leaf.map { $0.notAfter - $0.notBefore } ?? 0
    if let fault = cluster.view.clockFault(certificateLife: life) {
      faults.append(Problem(.clockSkew, fault, severity: .notReady, scope: .local))
    }
    return faults
  }
}

extension MeshSnapshot {
  /// The certificates that servers of Gateways show, and the CAs by which they verify clients. Files that cannot be read are
  /// among the proxy's `tlsProblems`.
  var gatewayCertificates: [HeldCertificate] {
    gateways.flatMap { listener -> [HeldCertificate] in
      guard let tls = listener.role.terminated else { return [] }
      let shown = tls.sources.flatMap { source -> [HeldCertificate] in
        switch source {
        case .material(let chain, _): held((try? Certificate.parse(pem: chain)) ?? [], by: listener, Self.newSecret)
        case .files(let path, _): held(Self.certificates(in: path), by: listener, "replace \(path) before")
        case .workload, .missing: []
        }
      }
      let judges: ([Certificate], String) =
        switch tls.authorities {
        case .material(let pem): ((try? Certificate.parse(pem: pem)) ?? [], Self.newSecret)
        case .file(let path): (Self.certificates(in: path), "replace \(path) before")
        case nil: ([], "")
        }
      return shown
        + judges.0.prefix(AdminLimits.clientAuthoritiesShownMax).map {
          HeldCertificate(name: listener.server, kind: .clientAuthority, certificate: $0, remedy: judges.1)
        }
    }
  }

  private static func certificates(in path: String) -> [Certificate] {
    (try? Certificate.parse(pem: ConfiguredFile.pem(path))) ?? []
  }

  private static let newSecret = "clients refuse it then; apply a new Secret"

  /// A chain expires when its earliest certificate does.
  private func held(_ chain: [Certificate], by listener: GatewayListener, _ remedy: String) -> [HeldCertificate] {
    guard let leaf = chain.first else { return [] }
    return ([leaf] + chain.dropFirst().filter { $0.notAfter < leaf.notAfter }).map {
      HeldCertificate(name: listener.server, kind: .gateway, certificate: $0, remedy: remedy)
    }
  }
}
