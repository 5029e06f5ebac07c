import MeshObjects
import Proxy
import SnapshotModel

extension SnapshotPublisher {
  /// The snapshot that the workers serve, and the outcome of publishing it.
  public struct Serving: Sendable {
    public var snapshot: MeshSnapshot
    public var listeners: [ListenerStatus]
    /// All of the mesh: their keys are fetched ahead of time.
    public var tokenRules: [TokenRule]
    /// The parts of the configuration that have no effect on this node.
    public var findings: [Finding]
    /// Objects of the log that are not in force, each with the reason.
    public var notEnforced: [String]
    var openGuards: [OpenGuard]
    /// Ports that could not be opened; they are tried again until they can.
    public var unopened: [UnopenedPort]
    /// Ports of applications that other hosts reach only through this node.
    public var capturedPorts: [UInt16]
    public var isHardened = false
    /// The number of the trial whose change is in the snapshot.
    public var trial: UInt64?
    public var stoppedUnits: [StoppedUnit] = []
    /// By floating address, the node that holds it.
    public var floatingHolders: [String: String] = [:]
    public var followed: FollowedState?
    /// Nil while the node has only the certificate that it started with.
    public var certificates: CertificateManager.Holdings?
    /// How many objects are meant to restrict access and do not.
    public var openGuardCount: Int { openGuards.count }
  }
}
