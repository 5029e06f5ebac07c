import Cluster
import Networking

extension CertificateManager {
  /// Everything the node proves itself with at one moment.
  public struct Holdings: Sendable {
    /// Holdings overtake each other on their way to those who use them: earlier ones must not replace later ones.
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
