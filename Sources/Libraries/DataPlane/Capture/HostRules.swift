import Glibc
import Networking
import Primitives

/// A workload whose calls the host's packet rules redirect.
public struct CapturedWorkload: Hashable, Sendable {
  public let settings: HostCaptureSettings
  /// Its connections and DNS queries are redirected here.
  public let outboundPort: UInt16
  /// The addresses of the egress listeners in the workload's Sidecar.
  let egressListeners: [SocketAddress]
  /// The present id of its control group. nftables refuses a rule that names a group which does not exist.
  var groupID: UInt64?

  public init(_ settings: HostCaptureSettings, outboundPort: UInt16, egressListeners: [SocketAddress] = []) {
    self.egressListeners = egressListeners
    self.settings = settings
    self.outboundPort = outboundPort
  }

  /// The workload on the host as it is now.
  public var located: CapturedWorkload {
    var located: CapturedWorkload = self
    located.groupID = settings.selector.controlGroup?.id
    return located
  }

  var hasProcesses: Bool { settings.selector.controlGroup == nil || groupID != nil }

  /// The connections of other hosts that are captured.
  var inbound: [InboundScope] {
    let group: ControlGroup? = hasProcesses ? settings.guardedGroup : nil
    return InboundScope.all(
      of: settings.selector.controlGroup, group.flatMap { InboundScope(listenersOf: $0, at: .all, settings.exclusions) },
      declared: settings.inboundPorts, at: settings.address.map { [$0] }, settings.exclusions)
  }
}

/// The nftables tables of host mode.
public struct HostRules: Hashable, Sendable {
  /// On loopback: TPROXY delivers inbound connections here.
  public static let inboundPort: UInt16 = 15_006
  public static let baseTableName = "mesh_base"
  public static let ownedTablePrefix = "mesh_capture_"

  public let workloads: [CapturedWorkload]
  public let guards: [PortGuard]
  private let nodeUser: uid_t
  private let hasLeftovers: Bool

  /// - Parameter hasLeftovers: true if connections of detached workloads still pass the node, and so still need the rules for replies.
  public init(_ workloads: [CapturedWorkload], guards: [PortGuard] = [], nodeUser: uid_t = 0, hasLeftovers: Bool = false) {
    self.nodeUser = nodeUser
    self.hasLeftovers = hasLeftovers
    // Orders workloads for first-match rules: child cgroups before their parents, and cgroups before user selectors.
    func rank(_ settings: HostCaptureSettings?) -> Int { -(settings?.selector.controlGroup?.components.count ?? 0) }
    self.workloads = workloads.sorted { (rank($0.settings), $0.outboundPort) < (rank($1.settings), $1.outboundPort) }
    self.guards = guards.merged.sorted { rank($0.capture) < rank($1.capture) }
  }

  /// The tables that redirect traffic to the node and vanish when it exits. They repeat what they need of the base table, which a
  /// flush would remove.
  func ownedTables(named name: String) -> Ruleset {
    let selection = workloads.filter(\.hasProcesses).map { "\($0.settings.selector.match) goto workload_\($0.outboundPort)" }
    let served = guards.filter(\.isServed)
    let captured = workloads.flatMap(\.inbound) + served.filter { $0.capture?.inboundPorts.isEmpty != false }.flatMap(\.remote)
    let inbound = InboundRules(
      captured, local: served.flatMap(\.local), refusing: served.flatMap(\.strict), v4: Self.inboundPort, v6: Self.inboundPort)
    let replies = callsApplications ? ClientAddressRules.replies : []
    let restoredReplies = callsApplications ? ClientAddressRules.restoredReplies : []
    let sources = callsApplications ? ClientAddressRules.sources : []
    let outbound = workloads.isEmpty ? [] : HoldRules.refusals + selection + ["jump outbound_ports", RedirectProbe.rule]
    let untagging = workloads.isEmpty ? [] : [HoldRules.untagDirect]
    let hooked = [
      Chain("outbound", .redirect, outbound),
      inbound.prerouting(after: restoredReplies),
      inboundRefusals(closing: guards.filter { !$0.isServed }.flatMap(\.closed)),
      Chain("keep_source", .beforeMasquerade, sources),
      Chain("replies", .reroute, inbound.output + replies + untagging + callerTags.entry),
    ]
    let table = PacketTable(
      name: name, isOwned: true, chains: [outboundPortGuard] + callerTags.chains + workloads.map(redirection) + hooked,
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
    // A packet that still has a virtual address here was not redirected, so no node will answer it.
    let virtual = AddressBlock.virtual.flatMap { block in
      ["meta l4proto tcp \(Rule.reset)", "reject"].map { "\(block.family) daddr \(block) \($0)" }
    }
    var selection: [String] = []
    var refusals: [Chain] = []
    for one in guards where one.closesOutbound {
      guard let selector = one.selector else { continue }
      let chain = "closed_\(FNV1a.hash(Array("\(selector)".utf8)))"
      selection.append("meta l4proto tcp \(selector.match) goto \(chain)\(selector.controlGroup?.ruleComment ?? "")")
      let accepted = [HoldRules.acceptDirect] + Rule.acceptOutbound(one.exclusions)
      refusals.append(Chain(chain, nil, accepted + ["meta l4proto tcp \(Rule.reset)"]))
    }
    let capturesCalls: Bool = hasLeftovers || !workloads.isEmpty || guards.contains { $0.capture != nil }
    let passing = capturesCalls ? ["ct state established,related accept"] + Rule.acceptLoopback + virtual : []
    let closed = guards.flatMap(\.closed)
    let toClosed: [String] = [InboundScope.newConnections(of: closed)]
    let hooked = [
      // Never matches. When the host's last NAT rule goes, the kernel stops translating open connections.
      Chain("keep_nat", .redirect, ["tcp dport 0 redirect"]),
      Chain("outbound", .output, passing + selection),
      Chain("tags", .reroute, callerTags.entry),
      Chain("time_wait", .prerouting, only: toClosed, InboundScope.endTimeWait(for: closed)),
      inboundRefusals(closing: []),
      // This chain runs after the one in which a running node reinjects the connections that TPROXY missed.
      Chain("closed_inbound", .beforeDelivery, only: toClosed, closed.flatMap { $0.uncaptured(Rule.reset) }),
    ]
    return PacketTable(
      name: Self.baseTableName, isOwned: false, chains: refusals + callerTags.chains + hooked, sets: StrictResets.declarations)
  }

  /// The chain that tags the callers of this host, and the rule that leads there. A host without restricted ports has neither.
  private var callerTags: (chains: [Chain], entry: [String]) {
    guard guards.contains(where: \.guardsInbound) else { return ([], []) }
    let selectors = workloads.map { ($0.settings.selector, $0.groupID) } + guards.map { ($0.capture?.selector, $0.groupID) }
    var groups: [UInt64: ControlGroup] = [:]
    for case (let selector, let id?) in selectors { groups[id] = selector?.controlGroup }
    let ordered = groups.sorted { ($0.value.components.count, $0.key) < ($1.value.components.count, $1.key) }
    let chain = CallerTag.chain(
      users: Set(guards.flatMap(\.users)), node: nodeUser, groups: ordered.map { (group: $0.value, id: $0.key) })
    return ([chain], ["\(InboundScope.newConnections(of: guards.flatMap(\.local))) \(CallerTag.entry)"])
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

  private func inboundRefusals(closing closed: [InboundScope]) -> Chain {
    let strict = guards.flatMap(\.strict)
    let rules =
      strict.flatMap { $0.rules($0.fitting(StrictResets.counting) + [Rule.reset]) }
      + closed.flatMap { $0.uncaptured("ct state new \(Rule.reset)") }
    return Chain("strict", .refusals, only: InboundScope.packets(of: strict), rules)
  }

  /// Whether the node may connect to applications with a client's address, which needs the `ClientAddressRules`.
  private var callsApplications: Bool {
    hasLeftovers || workloads.contains(where: \.settings.capturesInbound) || guards.contains { $0.isServed && $0.guardsInbound }
  }
}
