import Capture
import Networking
import Problems

/// Tries whether the host's firewall lets captured calls pass. Whether other nodes get through shows only on their hosts.
enum FirewallChecks {
  /// - Parameter firewalld: the result of checking firewalld; nil if it does not run or answer.
  static func all(firewalld: CheckResult?) -> [CheckResult] {
    guard let listing = try? ChildProcess.output(of: ["nft", "list", "tables"]),
      let blocked = try? RedirectProbe.ofHost.blockedAddressesBeforeCapture()
    else { return [.skipped(.firewall, "capture cannot be tried", fix: "run this as root, with nftables installed")] }
    let tables = listing.split(whereSeparator: \.isWhitespace)
    let captures = tables.contains { $0.hasPrefix(HostRules.ownedTablePrefix) }
    var results = [firewalld].compactMap(\.self) + filtersOfUnits
    // The kernel removes the node's own nftables table when the process exits, but the base table stays.
    if !captures, tables.contains(HostRules.baseTableName[...]) {
      results.append(
        .warning(
          .firewall, "table inet \(HostRules.baseTableName) is loaded, but no node captures",
          why: "it refuses virtual addresses, STRICT ports and workloads with --fail-closed",
          fix: "start the node; to take this host's services out of the mesh: mesh-node detach --all"))
    }
    guard !blocked.isEmpty else {
      return results + [.ok(.firewall, "a connection that is redirected like a captured call arrives")]
    }
    let result = CheckResult(
      area: .firewall, outcome: captures ? .error : .warning, finding: RedirectProbe.finding(about: blocked, in: "this host"),
      remedy: RedirectProbe.remedy(for: blocked))
    return results + [result.coded(.captureBlocked)]
  }
}

extension FirewallChecks {
  /// Whether the problem is outdated. The node tests the firewall only occasionally, so a rule may have been fixed since.
  static func refutes(_ problem: Problem) -> Bool {
    problem.code == .captureBlocked && problem.probed == true
      && (try? RedirectProbe.ofHost.blockedAddressesBeforeCapture()) == []
  }

  /// A systemd filter applies only to its unit's sockets, so no other process can test it by connecting.
  private static var filtersOfUnits: [CheckResult] {
    guard Systemctl.isRunning else { return [] }
    return AttachedUnit.all.compactMap { try? $0.filters().obstacle }.map {
      CheckResult(area: .firewall, outcome: .error, finding: $0).coded(.captureBlocked)
    }
  }
}
