import Networking
import Primitives

/// The key and certificate of one service account on this node.
public struct WorkloadIdentity: Sendable {
  /// The workload's SPIFFE id. Its trust domain is taken from the certificate, because the cluster may be renamed.
  public private(set) var id: SPIFFEID
  public let key: PrivateKey
  /// A message for the operator if a damaged key was replaced.
  public let repair: String?
  /// Leaf first; empty until the first certificate is issued.
  public private(set) var chain: [Certificate]
  private let chainPath: String

  /// Loads the identity from the data directory, so that workloads keep their mTLS while no CA is reachable. Creates a key if
  /// there is none.
  public init(
    directory: String, trustDomain: String, aliases: Set<String> = [], namespace: String, serviceAccount: String, now: Int64
  ) throws {
    id = try SPIFFEID.workload(trustDomain: trustDomain, namespace: namespace, serviceAccount: serviceAccount)
    let base = "\(directory)/workload.\(namespace).\(serviceAccount)"
    (key, repair) = try StoredKey.loadOrMake("\(base)-key.pem")
    chainPath = "\(base)-cert.pem"
    chain = try StoredChain.load(chainPath, key: key, id: id, validAt: now) ?? []
    for alias in aliases where chain.isEmpty {
      let other: SPIFFEID = try .workload(trustDomain: alias, namespace: namespace, serviceAccount: serviceAccount)
      if let stored = try StoredChain.load(chainPath, key: key, id: other, validAt: now) {
        id = other
        chain = stored
      }
    }
  }

  public var leaf: Certificate? { chain.first }

  /// Discards the certificate from memory. Its file remains until `renew` replaces it.
  public mutating func dropCertificate() { chain = [] }

  /// Adopts and stores a renewed chain, which the caller has verified against the node's trust bundle.
  public mutating func renew(_ chain: [Certificate]) throws {
    let issued: SPIFFEID = (try? chain.first?.spiffeID()).flatMap { $0.path == id.path ? $0 : nil } ?? id
    try StoredChain.replace(chainPath, with: chain, key: key, id: issued)
    id = issued
    self.chain = chain
  }
}

extension Certificate {
  /// Returns the renewal time: half the lifetime plus up to 1% jitter (as in Istio), so that nodes do not renew together.
  public func renewalTime(jitter: Double) -> Int64 {
    let life = Double(notAfter - notBefore)
    return notBefore + Int64(life * (0.5 + 0.01 * min(1, max(0, jitter))))
  }
}
