import Cluster
import Networking

extension CertificateManager {
  /// A snapshot of all of the node's credentials.
  public struct Holdings: Sendable {
    /// When this snapshot was taken. Snapshots can arrive out of order, and older ones must not replace newer ones.
    public let takenAt = ContinuousClock.now
    public var node: NodeIdentity
    public var workloads: [AccountKey: WorkloadIdentity]
    public var trust: TrustBundle
    /// The control nodes' own CAs, which sign the workloads' tokens.
    public var signers: [Certificate]
    /// Accounts of this node's workloads that have no valid certificate.
    public var uncertified: Set<AccountKey>
  }
}
