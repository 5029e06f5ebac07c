import Primitives

/// The nodes that a trust bundle knows, identified by the keys of their CAs.
public struct KnownNodes: Hashable, Sendable {
  /// A worker node. Its CAs are not in the bundle: they only authenticate its own links and registry entries.
  public struct Worker: Hashable, Sendable {
    public let name: NodeName
    public let authorities: [Certificate]
    /// The workload identities that this node may hold, each as `NAMESPACE` or `NAMESPACE/ACCOUNT`.
    public let grant: Set<String>

    public init(name: NodeName, authorities: [Certificate], grant: Set<String>) {
      self.name = name
      self.authorities = authorities
      self.grant = grant
    }

    func mayBe(_ identity: SPIFFEID) -> Bool {
      guard let (namespace, account) = identity.workload else { return identity.node == name }
      return grant.contains(namespace) || grant.contains("\(namespace)/\(account)")
    }
  }

  private let keys: Set<[UInt8]>
  private var workerKeys: [[UInt8]: NodeName] = [:]
  public private(set) var workers: [NodeName: Worker] = [:]
  private let version: UInt64

  /// - Parameter authorities: the CAs of the control nodes.
  public init(authorities: [Certificate], workers: [Worker] = [], version: UInt64) {
    keys = Set(authorities.compactMap(\.keyDigest))
    self.version = version
    for worker in workers {
      self.workers[worker.name] = worker
      for key in worker.authorities.compactMap(\.keyDigest) { workerKeys[key] = worker.name }
    }
  }

  /// Whether every node of `old` is still present, with its CAs and its grant.
  func extends(_ old: KnownNodes) -> Bool {
    version >= old.version && keys.isSuperset(of: old.keys) && old.workers.allSatisfy { workers[$0.key] == $0.value }
  }

  /// Whether the certificate is a control node's own CA.
  public func contains(authority: Certificate) -> Bool { authority.keyDigest.map(keys.contains) ?? false }

  /// Whether the node that a certificate was issued to is a cluster member and may hold its identity. Nodes and grants added
  /// after this version of the bundle are not known yet.
  public func admit(_ certificate: Certificate) -> Bool { refusal(of: certificate) == nil }

  /// Like `admit(_:)`, for callers that kept only the certificate's `NodeMark` extension and SPIFFE id.
  public func admit(_ mark: NodeMark, as identity: SPIFFEID) -> Bool { refusal(of: mark, as: identity) == nil }

  func refusal(of certificate: Certificate) -> CertificateError? {
    NodeMark(of: certificate).flatMap { refusal(of: $0, as: try? certificate.spiffeID()) }
  }

  private func refusal(of mark: NodeMark, as identity: @autoclosure () -> SPIFFEID?) -> CertificateError? {
    guard !keys.contains(mark.key), mark.since <= version else { return nil }
    guard let worker = workerKeys[mark.key].flatMap({ workers[$0] }) else { return .forgottenNode }
    return identity().map(worker.mayBe) == true ? nil : .notGranted
  }
}
