import CLinux
import Capture
import Cluster
import Glibc
import Networking
import NodeSetup

/// Checks of the host, which need neither a cluster file nor a node.
enum HostChecks {
  static func all(dataDirectory: String) -> [CheckResult] {
    let others = [controlGroups, userNamespaces, SELinuxCheck.result, nameServers, clock, conntrack, disk(at: dataDirectory)]
    return captureFeatures + others.compactMap(\.self)
  }

  /// Checks the features needed for traffic capture. Only warnings, since applications that use `http_proxy` need none.
  private static var captureFeatures: [CheckResult] {
    let why = "applications cannot be captured without it"
    var results: [CheckResult] = []
    for feature in CaptureFeature.allCases {
      switch feature.probe() {
      case .available: results.append(.ok(.kernel, "the kernel has \(feature.summary)"))
      case .missing:
        results.append(.warning(.kernel, "the kernel or libnftables lacks \(feature.summary)", why: why, fix: feature.remedy))
      case .noLibrary: return [.warning(.kernel, "libnftables is missing", why: why, fix: "install the package nftables")]
      case .unknown(let reason): return [.skipped(.kernel, "capture cannot be tried: \(reason)", fix: "run this as root")]
      }
    }
    return results
  }

  private static var controlGroups: CheckResult {
    if ControlGroup.mountPoint != nil { return .ok(.kernel, "control groups have the unified hierarchy") }
    return .warning(
      .kernel, "control groups have no unified hierarchy", why: "services cannot be captured by their control group",
      fix: "boot with systemd.unified_cgroup_hierarchy=1")
  }

  private static var userNamespaces: CheckResult {
    let switches = [
      (name: "user/max_user_namespaces", forbidding: 0, allowing: 15_000),
      (name: "kernel/unprivileged_userns_clone", forbidding: 0, allowing: 1),
      (name: "kernel/apparmor_restrict_unprivileged_userns", forbidding: 1, allowing: 0),
    ]
    guard let obstacle = switches.first(where: { HostFile.number("/proc/sys/\($0.name)") == $0.forbidding }) else {
      return .ok(.rights, "users may create namespaces")
    }
    return .warning(
      .rights, "users may not create namespaces", why: "only root can use run --capture private",
      fix: "sysctl \(obstacle.name)=\(obstacle.allowing)")
  }

  private static var nameServers: CheckResult {
    let entries = (HostFile.lines("/etc/resolv.conf") ?? []).map { $0.split(whereSeparator: \.isWhitespace) }
    let servers = entries.filter { $0.count > 1 && $0[0] == "nameserver" }.map { $0[1] }
    // The node's addresses have no interface, so it leaves out a link-local server such as fe80::1%eth0.
    let usable = servers.filter { IPAddress(String($0)) != nil }
    guard usable.isEmpty else { return .ok(.dns, "names outside the mesh go to \(usable.joined(separator: ", "))") }
    guard servers.isEmpty else {
      return .warning(
        .dns, "/etc/resolv.conf names only servers that the node cannot use: \(servers.joined(separator: ", "))",
        why: "calls to hosts outside the mesh can fail, although other programs resolve their names",
        fix: "add a line with an address that is not link-local: nameserver ADDRESS")
    }
    return .warning(
      .dns, "/etc/resolv.conf has no name server", why: "hosts outside the mesh cannot be called by name",
      fix: "add a line: nameserver ADDRESS")
  }

  private static var clock: CheckResult {
    if cl_clock_is_synchronized() { return .ok(.clock, "the clock follows a time server") }
    return .warning(
      .clock, "the clock follows no time server", why: "nodes whose clocks drift apart refuse each other's new certificates",
      fix: "install chrony or systemd-timesyncd")
  }

  /// nil while connections are not tracked.
  private static var conntrack: CheckResult? {
    guard let used = HostFile.number("/proc/sys/net/netfilter/nf_conntrack_count"),
      let limit = HostFile.number("/proc/sys/net/netfilter/nf_conntrack_max"), limit > 0
    else { return nil }
    let finding = "connection tracking uses \(used) of \(limit) entries"
    if used * 100 < limit * CheckLimits.conntrackPercentMax { return .ok(.resources, finding) }
    return .warning(
      .resources, finding, why: "a full table drops new connections of the whole host",
      fix: "sysctl net.netfilter.nf_conntrack_max=\(limit * 2)")
  }

  private static func disk(at directory: String) -> CheckResult? {
    // The directory may not exist yet.
    let places = [directory] + directory.indices.reversed().filter { directory[$0] == "/" }.map { String(directory[...$0]) }
    guard let space = places.lazy.compactMap({ try? DiskSpace(at: $0) }).first else { return nil }
    let free = Int(space.freeBytes >> 20)
    let finding = "\(free) MiB are free for \(directory)"
    guard free < CheckLimits.diskMebibytesAdvised else { return .ok(.resources, finding) }
    return CheckResult(
      area: .resources, outcome: free < CheckLimits.diskMebibytesMin ? .error : .warning, finding: finding,
      consequence: "a node with a full disk takes no part in changes", remedy: "make room, or choose another dataDirectory")
  }

  /// Checks the open files limit that a node started from this shell would get. A running node reports its own.
  static var openFiles: CheckResult {
    Server.code.openFilesWarning.map { .warning(.resources, $0) } ?? .ok(.resources, "the limit of open files is high enough")
  }
}
