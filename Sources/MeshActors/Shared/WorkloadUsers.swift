import Glibc

/// The users of the host that belong to a workload.
public struct WorkloadUsers: Sendable, Hashable {
  /// The user of the process that has registered the workload.
  public var registrar = geteuid()
  /// Whether the registering user has only a grant, rather than admin rights on the node.
  public var isGranted = false
  /// The application's user, and the users named by `--allow-user`.
  public var own: Set<uid_t> = [geteuid()]
  /// The other users that were found to own the application's listeners or processes.
  public var owners: Set<uid_t> = []
  /// Whether `--any-user` admits every user of the host.
  public var admitsAll = false

  public init() {}

  /// The users that count as the application itself. They reach its ports without passing its policies.
  public var ofApplication: Set<uid_t> { own.union(owners) }

  /// The users that may call through the workload's ports; nil means all.
  ///
  /// Root is one of them, unless the node runs as root: the node connects to the ports that others register.
  public var ofPorts: Set<uid_t>? {
    if admitsAll { return nil }
    return geteuid() == 0 ? ofApplication : ofApplication.union([0])
  }
}
