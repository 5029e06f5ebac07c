import Networking
import Primitives

/// The key and certificate of one service account on this node.
public struct WorkloadIdentity: Sendable {
  /// Its trust domain follows the certificate: the cluster may be renamed.
  public private(set) var id: SPIFFEID
  public let key: PrivateKey
  /// Tells of a damaged key that was replaced.
  public let repair: String?
  /// Leaf first; empty until the first certificate is issued.
  public private(set) var chain: [Certificate]
  private let chainPath: String

  /// Loads what the data directory has of this identity, so that running workloads keep their mTLS when no authority is
  /// reachable; makes a key when there is none.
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

  /// The file stays until `renew` replaces it.
  public mutating func dropCertificate() { chain = [] }

  /// - Parameter chain: verified by the node's trust bundle.
  public mutating func renew(_ chain: [Certificate]) throws {
    let issued: SPIFFEID = (try? chain.first?.spiffeID()).flatMap { $0.path == id.path ? $0 : nil } ?? id
    try StoredChain.replace(chainPath, with: chain, key: key, id: issued)
    id = issued
    self.chain = chain
  }
}

extension Certificate {
  /// When half of its life is over, plus up to a hundredth of it: nodes that started together renew apart (Istio: 1 %).
  public func renewalTime(jitter: Double) -> Int64 {
    let life = Double(notAfter - notBefore)
    return notBefore + Int64(life * (0.5 + 0.01 * min(1, max(0, jitter))))
  }
}
