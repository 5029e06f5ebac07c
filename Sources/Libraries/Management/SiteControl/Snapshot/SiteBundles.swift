import Networking
import Primitives
import Sites

/// The trust bundles of other sites. Each CA is parsed once, and a site that has not changed keeps its bundle.
struct SiteBundles {
  /// The bundles, keyed by trust domain.
  private(set) var bundles: [String: TrustBundle] = [:]
  private var sources: [String: (trust: SiteTrust, parsed: [SiteAuthority: Certificate])] = [:]

  mutating func update(_ ledger: SiteRecords) {
    let old: SiteBundles = self
    self = SiteBundles()
    for (site, trust) in ledger.trust {
      guard let domain = ledger.records[site]?.trustDomain else { continue }
      guard old.sources[domain]?.trust != trust else {
        bundles[domain] = old.bundles[domain]
        sources[domain] = old.sources[domain]
        continue
      }
      var parsed: [SiteAuthority: Certificate] = [:]
      for authority in trust.authorities {
        parsed[authority] = old.sources[domain]?.parsed[authority] ?? (try? Certificate(der: authority.certificate))
      }
      sources[domain] = (trust, parsed)
      bundles[domain] = Self.bundle(of: domain, parsed.filter(\.value.isAuthority), version: trust.version)
    }
  }

  private static func bundle(of domain: String, _ parsed: [SiteAuthority: Certificate], version: UInt64) -> TrustBundle? {
    var ofNodes: [Certificate] = []
    var ofOperator: [Certificate] = []
    var workers: [NodeName: KnownNodes.Worker] = [:]
    for (authority, certificate) in parsed.sorted(by: { $0.key.certificate.lexicographicallyPrecedes($1.key.certificate) }) {
      switch authority.holder {
      case .controlNode: ofNodes.append(certificate)
      case .operator: ofOperator.append(certificate)
      case .workerNode(let name, let grant):
        workers[name] = KnownNodes.Worker(
          name: name, authorities: (workers[name]?.authorities ?? []) + [certificate], grant: Set(grant))
      }
    }
    let nodes = KnownNodes(authorities: ofNodes, workers: Array(workers.values), version: version)
    return try? TrustBundle(trustDomain: domain, authorities: ofNodes + ofOperator, version: version, nodes: nodes)
  }
}

extension SiteTrust {
  /// Describes this site's own CAs to other sites. Those of `caCertificates` are left out, since trust is not passed on.
  init(_ bundle: TrustBundle) {
    self.init()
    version = bundle.version
    for authority in bundle.authorities {
      authorities.insert(
        SiteAuthority(authority.der, of: bundle.nodes?.contains(authority: authority) == true ? .controlNode : .operator))
    }
    for (name, worker) in bundle.nodes?.workers ?? [:] {
      authorities.formUnion(
        worker.authorities.map { SiteAuthority($0.der, of: .workerNode(name, grant: worker.grant.sorted())) })
    }
  }
}
