import JOSE
import Networking
import Primitives
import SnapshotModel

/// The issuers of each trust domain that workloads know, for certificates and for tokens.
public struct TrustedDomains: Sendable {
  public struct Domain: Sendable {
    public var authorities: [Certificate]
    fileprivate let keys: LazyKeySet
    /// The keys that sign the domain's tokens; nil if it has none.
    public var tokenKeys: JSONWebKeySet? { keys.value }
  }

  /// The name of the mesh's own trust domain.
  public let own: String
  private let trust: TrustBundle
  private let written: SnapshotSettings.WorkloadTLS
  private let bundlesVersion: UInt64
  public private(set) var domains: [String: Domain] = [:]

  /// - Parameters:
  ///   - trust: the bundle that workloads verify certificates with.
  ///   - own: the cluster's current trust domain. It differs from the bundle's if the cluster was renamed.
  ///   - otherNames: the other names of a renamed cluster. Their tokens are signed by `signers` too.
  ///   - signers: authorities of the nodes, which sign the mesh's tokens.
  ///   - written: the CAs that the mesh's configuration adds.
  ///   - old: the previous value, whose keys are not read again.
  init(
    _ trust: TrustBundle, own: String? = nil, otherNames: Set<String> = [], signers: [Certificate],
    _ written: SnapshotSettings.WorkloadTLS,
    _ bundles: SPIFFEBundleCache.Holdings,
    after old: TrustedDomains?
  ) {
    self.own = own ?? trust.trustDomain
    self.trust = trust
    self.written = written
    bundlesVersion = bundles.version
    if let old, isSame(as: old) {
      domains = old.domains
      return
    }
    // The mesh's own names share all its CAs. Any name may also have CAs bound to it, and token keys from SPIFFE bundles.
    let meshNames = trust.aliases.union([trust.trustDomain])
    let names = trust.bound.reduce(meshNames) { $0.union($1.trustDomains) }
      .union(written.authorities.flatMap(\.trustDomains))
    for name in names {
      let meshAuthorities = meshNames.contains(name) ? trust.authorities : []
      let bound = trust.bound.filter { $0.trustDomains.contains(name) }.map(\.certificate)
      let bundleKeys = written.authorities.flatMap { authority -> [JSONValue] in
        guard case .bundle(let url) = authority.source else { return [] }
        let coversDomain = authority.trustDomains.isEmpty ? meshNames.contains(name) : authority.trustDomains.contains(name)
        return coversDomain ? bundles.tokenKeys[url] ?? [] : []
      }
      let keys = LazyKeySet(
        signers: name == trust.trustDomain || otherNames.contains(name) ? signers : [], foreign: bundleKeys,
        after: old?.domains[name]?.keys)
      domains[name] = Domain(authorities: meshAuthorities + bound, keys: keys)
    }
    // Among foreign trust domains, only other sites have nodes, whose CAs sign that site's tokens.
    for (name, site) in trust.foreign where site.nodes != nil {
      let signers: [Certificate] = site.authorities.filter { site.nodes?.contains(authority: $0) == true }
      domains[name] = Domain(
        authorities: site.authorities, keys: LazyKeySet(signers: signers, foreign: [], after: old?.domains[name]?.keys))
    }
  }

  public func isForeign(_ domain: String) -> Bool { trust.foreign[domain] != nil }

  /// Whether both values were made from the same inputs.
  func isSame(as other: TrustedDomains) -> Bool {
    own == other.own && trust == other.trust && written == other.written && bundlesVersion == other.bundlesVersion
  }

  /// Returns the wanted key sets by issuer. RequestAuthentications name an issuer as `spiffe://` and the trust domain.
  func keySets(for wanted: [TokenRule.KeySource]) -> [TokenRule.KeySource: JSONWebKeySet] {
    var sets: [TokenRule.KeySource: JSONWebKeySet] = [:]
    for (name, domain) in domains {
      let source: TokenRule.KeySource = .discovery(issuer: Self.issuer(of: name))
      if wanted.contains(source) { sets[source] = domain.tokenKeys }
    }
    return sets
  }

  static func issuer(of domain: String) -> String { "spiffe://\(domain)" }
}

extension TrustBundle {
  /// Adds the trust domains from the mesh configuration. An invalid one is skipped, so trust is never wider than configured.
  func adding(_ written: SnapshotSettings.WorkloadTLS, _ bundles: SPIFFEBundleCache.Authorities) -> TrustBundle {
    if written.authorities.isEmpty, written.aliases.isSubset(of: aliases), self.bound.isEmpty { return self }
    var all = authorities
    var bound: [BoundAuthority] = []
    for authority in written.authorities {
      for certificate in Self.authorities(of: authority.source, bundles) where !all.contains(certificate) {
        if authority.trustDomains.isEmpty {
          all.append(certificate)
        } else {
          bound.append(BoundAuthority(certificate, trustDomains: Set(authority.trustDomains)))
        }
      }
    }
    let wider = try? TrustBundle(
      trustDomain: trustDomain, aliases: aliases.union(written.aliases), authorities: all, bound: bound, version: version,
      nodes: nodes)
    // A domain that has its own CAs and is not an alias is trusted but kept separate, like a site.
    var distinct: [String: TrustBundle] = [:]
    for name in Set(bound.flatMap(\.trustDomains)).subtracting(aliases).subtracting(written.aliases) {
      let own: [Certificate] = bound.filter { $0.trustDomains.contains(name) }.map(\.certificate)
      distinct[name] = try? TrustBundle(trustDomain: name, authorities: own, version: 0)
    }
    return wider?.adding(foreign: distinct) ?? self
  }

  private static func authorities(
    of source: TrustedAuthority.Source, _ bundles: SPIFFEBundleCache.Authorities
  ) -> [Certificate] {
    switch source {
    case .pem(let pem): ((try? Certificate.parse(pem: Array(pem.utf8))) ?? []).filter(\.isAuthority)
    case .bundle(let url): bundles[url] ?? []
    }
  }
}
