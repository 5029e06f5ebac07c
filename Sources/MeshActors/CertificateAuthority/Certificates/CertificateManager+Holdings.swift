import Cluster
import Networking

extension CertificateManager {
  /// Everything the node proves itself with at one moment.
  public struct Holdings: Sendable {
    /// When the holdings were taken. They can reach their users out of order, and older ones must not replace newer ones.
    public let takenAt = ContinuousClock.now
    public var node: NodeIdentity
    public var workloads: [AccountKey: WorkloadIdentity]
    public var trust: TrustBundle
    /// The control nodes' own authorities, which sign the tokens of workloads.
    public var signers: [Certificate]
    /// Accounts of this node's workloads that have no valid certificate.
    public var uncertified: Set<AccountKey>
  }
}
