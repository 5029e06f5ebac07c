import COpenSSL
import Primitives

/// The side of a connection that a certificate is checked for.
public enum PeerRole: Sendable {
  case server
  case client
}

/// One version of the set of CAs that are trusted to issue identities in a trust domain.
public struct TrustBundle: Sendable, Hashable {
  public let trustDomain: String
  /// Other trust domains whose identities these CAs may sign (Istio's `trustDomainAliases`).
  public let aliases: Set<String>
  public let authorities: [Certificate]
  /// CAs that are trusted only for certain trust domains (Istio, `caCertificates[].trustDomains`).
  public let bound: [BoundAuthority]
  public let version: UInt64
  /// Nil where certificates do not depend on nodes.
  public let nodes: KnownNodes?
  /// Federated trust domains, such as other sites'. Each is verified against its own bundle only.
  public private(set) var foreign: [String: TrustBundle] = [:]
  private let store: TrustStore
  /// A store for each trust domain that has CAs restricted to it (`bound`), holding those and all unrestricted CAs.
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
      let boundToDomain = bound.filter { $0.trustDomains.contains(domain) }.map(\.certificate)
      if !boundToDomain.isEmpty { stores[domain] = try TrustStore(authorities + boundToDomain) }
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

  /// Like `verify`, for a node's certificate. A node's CA is trusted by its key even if expired (RFC 5280 §6.1.1), because
  /// renewing it needs Raft, whose connections must pass this check. Only this check accepts a worker node's CA, and only for
  /// that node's name.
  public func verifyNode(
    chain: [Certificate], at unixSeconds: Int64, as role: PeerRole
  ) throws(CertificateError) -> SPIFFEID {
    if let workerBundle = try bundle(ofWorkerThatSigned: chain) {
      return try workerBundle.verifyNode(chain: chain, at: unixSeconds, as: role)
    }
    do { return try verify(chain: chain, at: unixSeconds, as: role) } catch {
      // If the leaf itself is valid now, only its CA is out of date. Verify again without times, if that CA is a node's root.
      let isTimeError = error == .expired || error == .notYetValid
      guard isTimeError, chain.count == 1, chain[0].isValid(at: unixSeconds), let nodes
      else { throw error }
      let issuers = authorities.filter { chain[0].isIssued(by: $0) && $0.isSelfIssued && nodes.contains(authority: $0) }
      guard !issuers.isEmpty else { throw error }
      try TrustStore(issuers).verify(chain: chain, at: nil)
      return try identity(of: chain, at: nil, as: role)
    }
  }

  /// Returns the chain's identity, ignoring validity periods. It only serves to diagnose clock skew, never to authenticate.
  public func identityIgnoringTime(of chain: [Certificate], as role: PeerRole) -> SPIFFEID? {
    try? (bundle(ofWorkerThatSigned: chain) ?? self).identity(of: chain, at: nil, as: role)
  }

  /// Returns the CAs of the worker node named in the chain, if the chain claims one of them as its issuer.
  private func bundle(ofWorkerThatSigned chain: [Certificate]) throws(CertificateError) -> TrustBundle? {
    guard chain.count == 1, let name = try? chain[0].spiffeID().node, let workerCAs = nodes?.workers[name]?.authorities,
      workerCAs.contains(where: chain[0].isIssued)
    else { return nil }
    return try TrustBundle(
      trustDomain: trustDomain, authorities: workerCAs, version: version,
      nodes: KnownNodes(authorities: workerCAs, version: version))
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

  /// Selects the CAs by the leaf's claimed identity. The claim is trusted only after they verify the chain.
  private func store(for leaf: Certificate) throws(CertificateError) -> TrustStore {
    if stores.isEmpty { return store }
    return stores[try leaf.spiffeID().trustDomain] ?? store
  }

  /// Whether this has all CAs, aliases, nodes and grants of `old`. If so, a chain verified under `old` only needs
  /// `KnownNodes.admit`, since its node may have joined and left between the two versions.
  public func extends(_ old: TrustBundle) -> Bool {
    if self == old { return true }
    guard version >= old.version, trustDomain == old.trustDomain, aliases.isSuperset(of: old.aliases), bound == old.bound
    else { return false }
    return hasNodes(of: old) && hasForeignBundles(of: old) && hasAuthorities(of: old)
  }

  private func hasNodes(of old: TrustBundle) -> Bool {
    guard let oldNodes = old.nodes else { return nodes == nil }
    return nodes?.extends(oldNodes) == true
  }

  private func hasForeignBundles(of old: TrustBundle) -> Bool {
    old.foreign.allSatisfy { domain, oldBundle in foreign[domain]?.extends(oldBundle) == true }
  }

  private func hasAuthorities(of old: TrustBundle) -> Bool {
    // Both bundles usually hold the same parsed certificates in the same order, which avoids hashing their bytes.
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
  /// Rejects CA certificates, and leaves with unsuitable key usages (RFC 5280 §4.2.1.3, §4.2.1.12; X509-SVID §4).
  func checkIsLeaf(for role: PeerRole) throws(CertificateError) {
    guard !isAuthority else { throw .authorityAsLeaf }
    // OpenSSL sets all bits if the extension is absent. Such a certificate is rejected here.
    let usage = X509_get_key_usage(handle.pointer)
    guard usage != .max, usage & UInt32(KU_DIGITAL_SIGNATURE) != 0 else { throw .missingUsage("digital signatures") }
    guard usage & UInt32(KU_KEY_CERT_SIGN | KU_CRL_SIGN) == 0 else { throw .authorityAsLeaf }
    let extended = X509_get_extended_key_usage(handle.pointer)
    let (needed, words) = role == .server ? (XKU_SSL_SERVER, "TLS servers") : (XKU_SSL_CLIENT, "TLS clients")
    guard extended != .max, extended & UInt32(needed) != 0 else { throw .missingUsage(words) }
  }
}
