import Networking
import Primitives

/// A workload as the host's packet rules see it.
public struct CapturedWorkload: Hashable, Sendable {
  public let settings: HostCaptureSettings
  /// Its connections and DNS queries are redirected here.
  public let outboundPort: UInt16
  /// Whether a PeerAuthentication demands mutual TLS, and the ports for which the opposite holds.
  let isStrict: Bool
  let exceptions: [UInt16]
  /// The addresses of the egress listeners in the workload's Sidecar.
  let egressListeners: [SocketAddress]
  /// False while its control group does not exist: nftables would refuse a rule that names it.
  public var hasProcesses = true

  public init(
    _ settings: HostCaptureSettings, outboundPort: UInt16, isStrict: Bool, exceptions: Set<UInt16> = [],
    egressListeners: [SocketAddress] = []
  ) {
    self.egressListeners = egressListeners
    self.settings = settings
    self.outboundPort = outboundPort
    self.isStrict = isStrict
    self.exceptions = exceptions.sorted()
  }

  public var refusesPlainText: Bool { !strict.isEmpty }

  private var group: ControlGroup? { hasProcesses ? settings.guardedGroup : nil }

  /// The inbound connections that are captured.
  var inbound: [InboundScope] {
    scopes(declared: settings.inboundPorts, group.flatMap { InboundScope(listenersOf: $0, settings.exclusions) })
  }

  /// The inbound connections that need mutual TLS: all but those to `exceptions` if `isStrict`, and otherwise only those.
  var strict: [InboundScope] {
    let owned = group.flatMap {
      isStrict
        ? InboundScope(listenersOf: $0, only: nil, except: exceptions, settings.exclusions)
        : InboundScope(listenersOf: $0, only: exceptions, except: [], settings.exclusions)
    }
    return scopes(declared: settings.inboundPorts.filter { isStrict != exceptions.contains($0) }, owned)
  }

  private func scopes(declared: [UInt16], _ owned: InboundScope?) -> [InboundScope] {
    InboundScope.all(of: settings.selector.controlGroup, owned, declared: declared, at: settings.address, settings.exclusions)
  }
}

/// The ports of a stopped attached unit. They are blocked for other hosts, even if another program listens on them.
public struct ClosedPorts: Hashable, Sendable {
  let scopes: [InboundScope]

  /// - Parameter hasListeners: true if the unit's processes have outlived its registration. Then all their ports are closed, not only `numbers`.
  public init?(
    _ numbers: [UInt16], at address: IPAddress?, of group: ControlGroup, hasListeners: Bool, _ exclusions: Exclusions
  ) {
    let owned = hasListeners ? InboundScope(listenersOf: group, exclusions) : nil
    scopes = InboundScope.all(of: group, owned, declared: numbers, at: address, exclusions)
    if scopes.isEmpty { return nil }
  }
}

/// The nftables tables of host mode.
public struct HostRules: Sendable {
  /// On loopback: TPROXY delivers inbound connections here.
  public static let inboundPort: UInt16 = 15_006
  public static let baseTableName = "mesh_base"
  public static let ownedTablePrefix = "mesh_capture_"

  private let workloads: [CapturedWorkload]
  private let closedPorts: [ClosedPorts]
  private let hasLeftovers: Bool

  /// - Parameter hasLeftovers: true if connections of detached workloads still pass the node, and so still need the rules for replies.
  public init(_ workloads: [CapturedWorkload], closing closedPorts: [ClosedPorts] = [], hasLeftovers: Bool = false) {
    self.closedPorts = closedPorts
    self.hasLeftovers = hasLeftovers
    // Orders workloads for first-match rules: child cgroups before their parents, and cgroups before user selectors.
    func rank(_ workload: CapturedWorkload) -> (Int, UInt16) {
      (-(workload.settings.selector.controlGroup?.components.count ?? 0), workload.outboundPort)
    }
    self.workloads = workloads.sorted { rank($0) < rank($1) }
  }

  /// The tables that redirect traffic to the node and vanish when it exits. They repeat the base table's rejection of plaintext,
  /// which a flush would remove.
  func ownedTables(named name: String) -> Ruleset {
    let selection = workloads.filter(\.hasProcesses).map { "\($0.settings.selector.match) goto workload_\($0.outboundPort)" }
    let inbound = InboundRules(
      workloads.flatMap(\.inbound), refusing: workloads.flatMap(\.strict), v4: Self.inboundPort, v6: Self.inboundPort)
    let replies = callsApplications ? ClientAddressRules.replies : []
    let restoredReplies = callsApplications ? ClientAddressRules.restoredReplies : []
    let sources = callsApplications ? ClientAddressRules.sources : []
    let outbound = workloads.isEmpty ? [] : HoldRules.refusals + selection + ["jump outbound_ports", RedirectProbe.rule]
    let untagging = workloads.isEmpty ? [] : [HoldRules.untagDirect]
    let hooked = [
      Chain("outbound", .redirect, outbound),
      inbound.prerouting(after: restoredReplies),
      inboundRefusals,
      Chain("keep_source", .beforeMasquerade, sources),
      Chain("replies", .reroute, inbound.output + replies + untagging),
    ]
    let table = PacketTable(
      name: name, isOwned: true, chains: [outboundPortGuard] + workloads.map(redirection) + hooked,
      sets: StrictResets.declarations)
    let groups = workloads.filter(\.hasProcesses).map {
      HoldRules.Group(
        selector: $0.settings.selector, queue: $0.outboundPort, exclusions: $0.settings.exclusions,
        listeners: $0.egressListeners)
    }
    return Ruleset(table: table, inbound: inbound, hold: HoldRules(groups: groups, separatesQueries: true))
  }

  /// The table of reject rules that must stay in effect while the node is not running.
  var baseTable: PacketTable {
    let closed = workloads.filter(\.settings.failsClosed)
    // A packet that still has a virtual address here was not redirected, so no node will answer it.
    let virtual = AddressBlock.virtual.flatMap { block in
      ["meta l4proto tcp \(Rule.reset)", "reject"].map { "\(block.family) daddr \(block) \($0)" }
    }
    let selection = closed.filter(\.hasProcesses).map {
      "meta l4proto tcp \($0.settings.selector.match) goto closed_\($0.outboundPort)\($0.settings.selector.controlGroup?.ruleComment ?? "")"
    }
    let inbound = closed.flatMap(\.inbound).flatMap { $0.uncaptured(Rule.reset) }
    let refusals = closed.map { workload in
      let accepted = [HoldRules.acceptDirect] + Rule.acceptOutbound(workload.settings.exclusions)
      return Chain("closed_\(workload.outboundPort)", nil, accepted + ["meta l4proto tcp \(Rule.reset)"])
    }
    let refused = workloads.flatMap(\.strict) + closed.flatMap(\.inbound) + closedPorts.flatMap(\.scopes)
    let hooked = [
      // Never matches. When the host's last NAT rule goes, the kernel stops translating open connections.
      Chain("keep_nat", .redirect, ["tcp dport 0 redirect"]),
      Chain("outbound", .output, ["ct state established,related accept"] + Rule.acceptLoopback + virtual + selection),
      Chain("time_wait", .prerouting, only: [Rule.newConnection], InboundScope.endTimeWait(for: refused)),
      inboundRefusals,
      // This chain runs after the one in which a running node reinjects the connections that TPROXY missed.
      Chain("closed_inbound", .beforeDelivery, only: [Rule.newConnection], inbound),
    ]
    return PacketTable(name: Self.baseTableName, isOwned: false, chains: refusals + hooked, sets: StrictResets.declarations)
  }

  private func redirection(of workload: CapturedWorkload) -> Chain {
    let port = workload.outboundPort
    var rules = workload.egressListeners.compactMap(Rule.match(listener:)).map { "\($0) accept" }
    rules += ["tcp dport != \(port) jump outbound_ports"] + Rule.acceptOutbound(workload.settings.exclusions)
    rules += ["\(Rule.dns) redirect to :\(port)"] + Rule.acceptLoopback
    rules += [HoldRules.acceptDirect, "\(Rule.newConnection) redirect to :\(port)"]
    return Chain("workload_\(port)", nil, rules)
  }

  /// Blocks other processes from a workload's outbound port and egress listeners, which confer its identity.
  private var outboundPortGuard: Chain {
    let ports = Rule.set(workloads.map(\.outboundPort))
    let outbound = (workloads.isEmpty ? [] : ["ip daddr 127.0.0.1", "ip6 daddr ::1"]).map { "\($0) tcp dport \(ports)" }
    let egress = workloads.flatMap(\.egressListeners).compactMap(Rule.match(listener:))
    return Chain("outbound_ports", nil, (outbound + egress).map { "\($0) \(Rule.reset)" })
  }

  private var inboundRefusals: Chain {
    let strict = workloads.flatMap(\.strict)
    let rules =
      strict.flatMap { $0.rules($0.fitting(StrictResets.counting) + [Rule.reset]) }
      + closedPorts.flatMap(\.scopes).flatMap { $0.rules(["ct state new \(Rule.newConnection) \(Rule.reset)"]) }
    return Chain("strict", .refusals, only: InboundScope.packets(of: strict), rules)
  }

  /// Whether the node may connect to applications with a client's address, which needs the `ClientAddressRules`.
  private var callsApplications: Bool { hasLeftovers || workloads.contains(where: \.settings.capturesInbound) }
}
