import COpenSSL
import Primitives

/// The side of a connection that a certificate is checked for.
public enum PeerRole: Sendable {
  case server
  case client
}

/// The authorities that are trusted to name members of one trust domain, at one version.
public struct TrustBundle: Sendable, Hashable {
  public let trustDomain: String
  /// Other trust domains whose identities these authorities may sign (Istio's `trustDomainAliases`).
  public let aliases: Set<String>
  public let authorities: [Certificate]
  /// Authorities that name members of some trust domains only (Istio, `caCertificates[].trustDomains`).
  public let bound: [BoundAuthority]
  public let version: UInt64
  /// Nil where certificates do not depend on nodes.
  public let nodes: KnownNodes?
  /// Trust domains that are trusted and distinct, such as other sites'. Each is judged by its own bundle alone.
  public private(set) var foreign: [String: TrustBundle] = [:]
  private let store: TrustStore
  /// For each trust domain that an authority is bound to: that one and those that are not.
  private let stores: [String: TrustStore]

  public struct BoundAuthority: Hashable, Sendable {
    public let certificate: Certificate
    public let trustDomains: Set<String>

    public init(_ certificate: Certificate, trustDomains: Set<String>) {
      self.certificate = certificate
      self.trustDomains = trustDomains
    }
  }

  /// `authorities` may be empty: then every peer is refused. Certificates that are not authorities are refused here.
  public init(
    trustDomain: String, aliases: Set<String> = [], authorities: [Certificate], bound: [BoundAuthority] = [], version: UInt64,
    nodes: KnownNodes? = nil
  ) throws(CertificateError) {
    guard authorities.count + bound.count <= TLSLimits.trustBundleCertificatesMax else {
      throw .malformed("a trust bundle of more than \(TLSLimits.trustBundleCertificatesMax) certificates")
    }
    guard authorities.allSatisfy(\.isAuthority), bound.allSatisfy(\.certificate.isAuthority) else { throw .notAnAuthority }
    self.trustDomain = trustDomain
    self.aliases = aliases
    self.authorities = authorities
    self.version = version
    self.bound = bound
    self.nodes = nodes
    store = try TrustStore(authorities)
    var stores: [String: TrustStore] = [:]
    for domain in aliases.union([trustDomain]) {
      let own = bound.filter { $0.trustDomains.contains(domain) }.map(\.certificate)
      if !own.isEmpty { stores[domain] = try TrustStore(authorities + own) }
    }
    self.stores = stores
  }

  public func adding(foreign more: [String: TrustBundle]) -> TrustBundle {
    var wider: TrustBundle = self
    wider.foreign.merge(more.filter { $0.key != trustDomain }) { $1 }
    return wider
  }

  /// Checks a peer's chain, leaf first, and returns the identity in it.
  ///
  /// The chain must lead to one of the authorities and be valid at `unixSeconds`; the leaf must not be an authority, be
  /// meant for `role`, and hold exactly one SPIFFE id, of this trust domain or an alias.
  public func verify(
    chain: [Certificate], at unixSeconds: Int64, as role: PeerRole
  ) throws(CertificateError) -> SPIFFEID {
    try identity(of: chain, at: unixSeconds, as: role)
  }

  /// As `verify`, for the certificate of a node. A node's own authority is trusted by its key, whatever its validity period
  /// (RFC 5280 §6.1.1): that period is renewed through the log, which needs the links that this check opens.
  /// Only this check knows the authority of a worker node, and only for that node's name.
  public func verifyNode(
    chain: [Certificate], at unixSeconds: Int64, as role: PeerRole
  ) throws(CertificateError) -> SPIFFEID {
    if let own = try bundle(ofWorkerThatSigned: chain) { return try own.verifyNode(chain: chain, at: unixSeconds, as: role) }
    do { return try verify(chain: chain, at: unixSeconds, as: role) } catch {
      guard error == .expired || error == .notYetValid, chain.count == 1, chain[0].isValid(at: unixSeconds), let nodes
      else { throw error }
      let issuers = authorities.filter { chain[0].isIssued(by: $0) && $0.isSelfIssued && nodes.contains(authority: $0) }
      guard !issuers.isEmpty else { throw error }
      try TrustStore(issuers).verify(chain: chain, at: nil)
      return try identity(of: chain, at: nil, as: role)
    }
  }

  /// The identity that a chain would have at the right time. It authenticates nobody, and serves to tell a wrong clock from a stranger.
  public func identityIgnoringTime(of chain: [Certificate], as role: PeerRole) -> SPIFFEID? {
    try? (bundle(ofWorkerThatSigned: chain) ?? self).identity(of: chain, at: nil, as: role)
  }

  /// The authorities of the worker node that a chain names, where the chain says that one of them has signed it.
  private func bundle(ofWorkerThatSigned chain: [Certificate]) throws(CertificateError) -> TrustBundle? {
    guard chain.count == 1, let name = try? chain[0].spiffeID().node, let own = nodes?.workers[name]?.authorities,
      own.contains(where: chain[0].isIssued)
    else { return nil }
    return try TrustBundle(
      trustDomain: trustDomain, authorities: own, version: version, nodes: KnownNodes(authorities: own, version: version))
  }

  private func identity(of chain: [Certificate], at unixSeconds: Int64?, as role: PeerRole) throws(CertificateError) -> SPIFFEID
  {
    guard let leaf = chain.first else { throw .noCertificate }
    if !foreign.isEmpty, let other = foreign[try leaf.spiffeID().trustDomain] {
      return try other.identity(of: chain, at: unixSeconds, as: role)
    }
    guard !authorities.isEmpty || !stores.isEmpty else { throw .noTrustedAuthorities }
    guard chain.count <= TLSLimits.chainCertificatesMax else { throw .chainTooLong }
    try store(for: leaf).verify(chain: chain, at: unixSeconds)
    try leaf.checkIsLeaf(for: role)
    if let refusal = nodes?.refusal(of: leaf) { throw refusal }
    let identity = try leaf.spiffeID()
    guard identity.trustDomain == trustDomain || aliases.contains(identity.trustDomain) else {
      throw .foreignTrustDomain(identity.trustDomain)
    }
    return identity
  }

  /// Checks the chain of a client that needs no SPIFFE id, and returns its leaf.
  public func verifyClient(chain: [Certificate], at unixSeconds: Int64) throws(CertificateError) -> Certificate {
    guard let leaf = chain.first else { throw .noCertificate }
    try store.verify(chain: chain, at: unixSeconds)
    try leaf.checkIsLeaf(for: .client)
    return leaf
  }

  /// The identity that the leaf claims selects the CAs; only their verification makes the claim believed.
  private func store(for leaf: Certificate) throws(CertificateError) -> TrustStore {
    if stores.isEmpty { return store }
    return stores[try leaf.spiffeID().trustDomain] ?? store
  }

  /// Whether it has all authorities, aliases, nodes and grants of `old`. A chain that verified under `old` then needs no more than
  /// `KnownNodes.admit`: its node may have come and gone between the two versions.
  public func extends(_ old: TrustBundle) -> Bool {
    if self == old { return true }
    guard version >= old.version, trustDomain == old.trustDomain, aliases.isSuperset(of: old.aliases), bound == old.bound,
      old.nodes.map({ nodes?.extends($0) == true }) ?? (nodes == nil),
      old.foreign.allSatisfy({ foreign[$0.key]?.extends($0.value) == true })
    else { return false }
    // The two mostly share their parsed certificates and their order, which spares hashing bytes.
    var found: Int = 0
    for index in authorities.indices where found < old.authorities.count {
      if authorities[index].handle === old.authorities[found].handle { found += 1 }
    }
    return found == old.authorities.count || Set(old.authorities[found...]).isSubset(of: Set(authorities))
  }

  public static func == (a: TrustBundle, b: TrustBundle) -> Bool {
    a.version == b.version && a.trustDomain == b.trustDomain && a.aliases == b.aliases && a.authorities == b.authorities
      && a.bound == b.bound && a.nodes == b.nodes && a.foreign == b.foreign
  }
  public func hash(into hasher: inout Hasher) {
    hasher.combine(trustDomain)
    hasher.combine(version)
    hasher.combine(authorities)
  }
}

extension Certificate {
  /// Refuses an authority, and a leaf whose usages do not fit (RFC 5280 §4.2.1.3, §4.2.1.12; X509-SVID §4).
  func checkIsLeaf(for role: PeerRole) throws(CertificateError) {
    guard !isAuthority else { throw .authorityAsLeaf }
    // All bits are set when an extension is absent; here its absence is a refusal.
    let usage = X509_get_key_usage(handle.pointer)
    guard usage != .max, usage & UInt32(KU_DIGITAL_SIGNATURE) != 0 else { throw .missingUsage("digital signatures") }
    guard usage & UInt32(KU_KEY_CERT_SIGN | KU_CRL_SIGN) == 0 else { throw .authorityAsLeaf }
    let extended = X509_get_extended_key_usage(handle.pointer)
    let (needed, words) = role == .server ? (XKU_SSL_SERVER, "TLS servers") : (XKU_SSL_CLIENT, "TLS clients")
    guard extended != .max, extended & UInt32(needed) != 0 else { throw .missingUsage(words) }
  }
}
