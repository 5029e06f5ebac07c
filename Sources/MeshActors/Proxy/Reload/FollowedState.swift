import Cluster
import Consensus
import Proxy

/// The state that decides which connections to close. The current process sends it to those that it has replaced.
public struct FollowedState: Sendable {
  public var control: ControlState
  public var secrets: SecretSeal
  public var endings: ConnectionEndings
  /// This node's workloads, by `WorkloadFacts.key`; nil while some may not have registered again.
  public var workloads: Set<String>?

  public init(_ control: ControlState, secrets: SecretSeal, endings: ConnectionEndings, workloads: Set<String>?) {
    self.control = control
    self.secrets = secrets
    self.endings = endings
    self.workloads = workloads
  }

  /// Whether the configuration differs. Roles and Leases are ignored, since they change often and end no connection.
  func hasOtherConfiguration(than old: FollowedState) -> Bool {
    control.revision != old.control.revision || control.trust.version != old.control.trust.version
      || control.rights != old.control.rights || control.settings != old.control.settings
      || control.auxiliary.mesh.hasOtherServedRecords(than: old.control.auxiliary.mesh)
      || secrets.sharedKey != old.secrets.sharedKey || secrets.borrowed != old.secrets.borrowed
  }
}
