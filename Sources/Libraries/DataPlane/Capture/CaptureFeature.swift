import CLinux
import Glibc
import Networking

/// A feature of the kernel that capturing uses.
public enum CaptureFeature: CaseIterable, Sendable {
  case redirect, addressTranslation, ownedTables, controlGroups, tproxy, conntrackZones, dup

  public enum Support: Hashable, Sendable {
    case available, missing, noLibrary
    case unknown(reason: String)
  }

  public var summary: String {
    switch self {
    case .redirect: "nftables REDIRECT"
    case .addressTranslation: "nftables NAT and masquerading"
    case .ownedTables: "owned nftables tables"
    case .controlGroups: "matching by control group"
    case .tproxy: "nftables TPROXY"
    case .conntrackZones: "conntrack zones"
    case .dup: "nftables dup, for clients behind a bridge or DNAT"
    }
  }

  public var remedy: String {
    switch self {
    case .redirect: "modprobe -a nft_chain_nat nft_redir nft_reject_inet"
    case .addressTranslation: "modprobe -a nft_nat nft_masq"
    case .ownedTables: "use Linux 5.12 and nftables 1.0, or later"
    case .controlGroups: "use an up-to-date Linux 5.15 and nftables 1.0, or later, and: modprobe nft_socket"
    case .tproxy: "modprobe -a nft_tproxy nft_fib_inet"
    case .conntrackZones: "use a kernel with CONFIG_NF_CONNTRACK_ZONES"
    case .dup: "modprobe -a nft_dup_ipv4 nft_dup_ipv6"
    }
  }

  /// Tests support by loading a rule in a private network namespace, which needs no privilege and changes nothing.
  public func probe() -> Support {
    let table = PacketTable(family: self == .dup ? .ip : .inet, name: "probe", isOwned: self == .ownedTables, chains: [chain])
    return switch cl_nft_try(table.definition) {
    case 0: self == .controlGroups && Self.missesControlGroups ? .missing : .available
    case 1: .missing
    case -ENOENT: .noLibrary
    case let code: .unknown(reason: "this user gets no network namespace with the rights for it: \(SystemError.text(-code))")
    }
  }

  /// Whether the kernel accepts cgroup rules but fails to match them for inbound connections or in a system container. Only root
  /// can detect this.
  public static var missesControlGroups: Bool {
    guard Nftables.isPermitted, let group = ControlGroup(ofProcess: getpid()), !group.components.isEmpty,
      let nftables = try? Nftables(),
      let listener = try? Listener(on: .ip(.loopback, port: 0)), let port = listener.address.port
    else { return false }
    // Load a rule that resets connections to a listener in this process's cgroup. If connecting still works, it did not match.
    let chain = Chain("probe", .input, ["iif \"lo\" tcp dport \(port) \(group.match) \(Rule.reset)"])
    let table = PacketTable(name: "mesh_probe_\(getpid())", isOwned: true, chains: [chain])
    guard (try? nftables.run(table.replacement)) != nil else { return false }
    let failure = withExtendedLifetime(nftables) {
      ConnectionAttempt(listener.address).finish(by: .now + CaptureLimits.probeTimeout)
    }
    _ = consume listener
    return failure == nil
  }

  private var chain: Chain {
    switch self {
    case .redirect: Chain("probe", .redirect, ["tcp dport 1 redirect to :2", "tcp dport 2 \(Rule.reset)"])
    case .addressTranslation: Chain("probe", .masquerade, ["tcp dport 1 snat ip to 127.0.0.1", "tcp dport 2 masquerade"])
    case .ownedTables: Chain("probe", nil, [])
    case .controlGroups: Chain("probe", .output, ["socket cgroupv2 level 1 \".\" accept"])
    case .tproxy: Chain("probe", .prerouting, InboundRules.tproxy(v4: 1, v6: 1).map { "tcp dport 1 \($0)" })
    case .conntrackZones: Chain("probe", .beforeConntrack, ["ct original zone set 1"])
    case .dup: Chain("probe", .input, ["dup to 127.0.0.1"])
    }
  }
}
