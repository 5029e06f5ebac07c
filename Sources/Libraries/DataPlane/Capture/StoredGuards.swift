import Glibc

/// What a node has stored of its guards, so that restricted ports are closed from the start of a boot, whether or not it runs then.
public struct StoredGuards: Hashable, Sendable, Codable {
  public let guards: [PortGuard]
  private let nodeUser: uid_t

  public init(_ guards: [PortGuard], nodeUser: uid_t) {
    self.guards = guards
    self.nodeUser = nodeUser
  }

  /// Loads the rules, unless a node has done so since the boot. Returns whether it has loaded any.
  public func restore() throws(CaptureError) -> Bool {
    var kept: [PortGuard] = []
    for one in guards {
      if let group = one.capture?.selector.controlGroup, AttachedUnit.isOwnSlice(group) {
        guard AttachedUnit.owning(group) != nil else { continue }
        // A rule can name only a group that exists. systemd takes this one over when it starts the unit.
        try group.create()
      }
      kept.append(one.located)
    }
    guard !kept.isEmpty else { return false }
    return try HostFirewall.restore(HostRules([], guards: kept, nodeUser: nodeUser))
  }
}
