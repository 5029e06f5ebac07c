import Glibc
import Networking

/// One node's nftables tables and routes on its host.
///
/// The kernel deletes a process-owned table when the owner's netlink socket closes, which would stop capture at a crash. So the
/// node keeps that socket in systemd's file descriptor store. The table then outlives a crash, and callers wait in the accept
/// queues of the stored listeners. The kernel deletes the table once the service has stopped for good.
public final class HostFirewall {
  private let nftables: Nftables
  /// The name of the process-owned table, and of its netlink socket in the file descriptor store.
  private let ownedName: String

  /// - Parameter incarnation: tells this process's table from that of the node's previous one.
  public init(node: String, incarnation: UInt64) throws(CaptureError) {
    nftables = try Self.open(for: node)
    ownedName = "\(HostRules.ownedTablePrefix)\(node)_\(incarnation)"
    DescriptorStore.shared.keep(nftables.socket, as: ownedName)
  }

  /// Whether the node has the privilege and the library, and no other node has rules on this host.
  public static func isAvailable(to node: String) -> Bool { (try? open(for: node)) != nil }

  private static func open(for node: String) throws(CaptureError) -> Nftables {
    guard Nftables.isPermitted else {
      throw CaptureError(
        "node \(node) needs CAP_NET_ADMIN to capture on the host (AmbientCapabilities=CAP_NET_ADMIN in its unit); "
          + "--capture private needs no privilege")
    }
    let nftables = try Nftables()
    let prefix = "\(HostRules.ownedTablePrefix)\(node)_"
    if let other = try nftables.tableNames().first(where: { $0.hasPrefix(HostRules.ownedTablePrefix) && !$0.hasPrefix(prefix) })
    {
      throw CaptureError("another node captures on this host (table \(other)): use that node, or --capture private")
    }
    return nftables
  }

  deinit { DescriptorStore.shared.remove(ownedName) }

  /// Replaces all tables in one transaction, which disturbs no connection.
  ///
  /// - Parameter keepingRefusals: true keeps the base table's existing reject rules, for workloads that have not registered again.
  public func load(_ rules: HostRules, keepingRefusals: Bool) throws(CaptureError) {
    let base = rules.baseTable
    let owned = rules.ownedTables(named: ownedName)
    do {
      try nftables.load(owned, after: keepingRefusals ? base.definition : base.replacement)
    } catch {
      throw CaptureError("\(error); to find the kernel's missing feature: mesh-node check")
    }
    try addRoutes()
  }

  public var holdsSYNs: Bool { nftables.holdsSYNs }

  public func addRoutes() throws(CaptureError) {
    for routes in Routes.allCases { try routes.add() }
  }

  public func hasBaseTable() throws(CaptureError) -> Bool { try nftables.tableNames().contains(HostRules.baseTableName) }

  /// Returns the STRICT-port resets counted since the previous call.
  public func takeStrictResets() -> [StrictResets] {
    [ownedName, HostRules.baseTableName].flatMap { StrictResets.take(from: $0, nftables) }
  }

  /// Removes the base table and the routes. The kernel removes the process-owned table when this object is freed.
  public func clear() throws(CaptureError) { try Self.removeLastingParts(nftables) }

  /// Closes the sockets that own the tables of the node's previous processes.
  public static func dropInheritedTables() {
    DescriptorStore.shared.inheritedNames(withPrefix: HostRules.ownedTablePrefix).forEach(DescriptorStore.shared.remove)
  }

  /// Removes everything that a stopped node has left. Returns false, and changes nothing, while a node captures.
  public static func removeLeftovers() throws(CaptureError) -> Bool {
    try unlessCapturing { nftables, _ throws(CaptureError) in try removeLastingParts(nftables) }
  }

  /// Loads the base table, unless it is there or a node captures. Returns whether it has done so.
  static func restore(_ rules: HostRules) throws(CaptureError) -> Bool {
    var isRestored: Bool = false
    _ = try unlessCapturing { nftables, tables throws(CaptureError) in
      guard !tables.contains(HostRules.baseTableName) else { return }
      try nftables.run(rules.baseTable.replacement)
      isRestored = true
    }
    return isRestored
  }

  /// Runs `change` with the names of the host's tables. Returns false instead while a node captures.
  private static func unlessCapturing(_ change: (Nftables, [String]) throws(CaptureError) -> Void) throws(CaptureError) -> Bool
  {
    // Without the library or the privilege, as in a container, no node has loaded anything.
    guard Nftables.isPermitted, let nftables = try? Nftables() else { return true }
    let tables = try nftables.tableNames()
    if tables.contains(where: { $0.hasPrefix(HostRules.ownedTablePrefix) }) { return false }
    try change(nftables, tables)
    return true
  }

  /// Removes the reject rules that a stopped node left for these cgroups. A running node removes them itself.
  public static func removeRefusals(of groups: [ControlGroup]) throws(CaptureError) {
    _ = try unlessCapturing { nftables, tables throws(CaptureError) in
      guard tables.contains(HostRules.baseTableName) else { return }
      let table = "table inet \(HostRules.baseTableName)"
      let lines = try nftables.run("list \(table)").split(separator: "\n")
      let kept = lines.filter { line in !groups.contains { line.hasSuffix($0.ruleComment) } }.joined(separator: "\n")
      if groups.contains(where: { kept.contains($0.match) }) {
        throw CaptureError("an earlier version has written the rules")
      }
      // Drop the rules of deleted cgroups: nftables lists them by numeric ID, which it cannot parse back.
      try nftables.run("flush \(table)\n\(kept.replacing(#/.*cgroupv2 level \d+ \d.*/#, with: ""))\n")
    }
  }

  private static func removeLastingParts(_ nftables: Nftables) throws(CaptureError) {
    for routes in Routes.allCases { try routes.remove() }
    try nftables.run(HostRules([]).baseTable.removal)
  }
}
