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
  /// Where its Sidecar's egress listeners are open.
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

  var inbound: [InboundScope] {
    let others = group.flatMap { InboundScope(listenersOf: $0, except: settings.inboundPorts, settings.exclusions) }
    return [InboundScope(ports: settings.inboundPorts, settings.exclusions), others].compactMap(\.self)
  }

  var strict: [InboundScope] {
    let declared = settings.inboundPorts.filter { isStrict != exceptions.contains($0) }
    let others = group.flatMap {
      InboundScope(listenersOf: $0, only: isStrict ? nil : exceptions, except: isStrict ? exceptions : [], settings.exclusions)
    }
    return [InboundScope(ports: declared, settings.exclusions), others].compactMap(\.self)
  }
}

/// Ports of an attached unit that does not run, which other hosts must not reach, whoever listens there.
public struct ClosedPorts: Hashable, Sendable {
  let scopes: [InboundScope]

  /// - Parameter group: its processes have outlived their registration, and their other ports are closed too.
  public init?(_ numbers: [UInt16], listenersOf group: ControlGroup? = nil, _ exclusions: Exclusions) {
    let others = group.flatMap { InboundScope(listenersOf: $0, exclusions) }
    scopes = [InboundScope(ports: numbers, exclusions), others].compactMap(\.self)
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

  /// - Parameter hasLeftovers: connections of workloads that were detached still pass the node.
  public init(_ workloads: [CapturedWorkload], closing closedPorts: [ClosedPorts] = [], hasLeftovers: Bool = false) {
    self.closedPorts = closedPorts
    self.hasLeftovers = hasLeftovers
    // The first match decides: a group before those that contain it, and groups before users.
    func rank(_ workload: CapturedWorkload) -> (Int, UInt16) {
      (-(workload.settings.selector.controlGroup?.components.count ?? 0), workload.outboundPort)
    }
    self.workloads = workloads.sorted { rank($0) < rank($1) }
  }

  /// Leads traffic to the node, and goes with it. It repeats the base table's refusal of plain text, which a flush would lift.
  func ownedTables(named name: String) -> Ruleset {
    let selection = workloads.filter(\.hasProcesses).map { "\($0.settings.selector.match) goto workload_\($0.outboundPort)" }
    let inbound = InboundRules(
      workloads.flatMap(\.inbound), refusing: workloads.flatMap(\.strict), v4: Self.inboundPort, v6: Self.inboundPort)
    let hooked = [
      Chain(
        "outbound", .redirect,
        workloads.isEmpty ? [] : HoldRules.refusals + selection + ["jump outbound_ports", RedirectProbe.rule]),
      inbound.prerouting,
      inboundRefusals(named: "strict"),
      Chain("keep_source", .beforeMasquerade, markReplies.isEmpty ? [] : Self.keepSource),
      Chain("replies", .reroute, inbound.output + markReplies + (workloads.isEmpty ? [] : [HoldRules.untagDirect])),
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

  /// Refusals that have to hold while no node runs.
  var baseTable: PacketTable {
    let closed = workloads.filter(\.settings.failsClosed)
    let virtual = AddressBlock.virtual.flatMap { block in
      ["meta l4proto tcp \(Rule.reset)", "reject"].map { "\(block.family) daddr \(block) \($0)" }
    }
    let selection = closed.filter(\.hasProcesses).map {
      "meta l4proto tcp \($0.settings.selector.match) goto closed_\($0.outboundPort)"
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
      inboundRefusals(named: "inbound"),
      // After a running node has reinjected the connections that TPROXY missed.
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

  /// A client of an outbound port or an egress listener speaks as its workload, so no other process may connect there.
  private var outboundPortGuard: Chain {
    let ports = Rule.set(workloads.map(\.outboundPort))
    let outbound = (workloads.isEmpty ? [] : ["ip daddr 127.0.0.1", "ip6 daddr ::1"]).map { "\($0) tcp dport \(ports)" }
    let egress = workloads.flatMap(\.egressListeners).compactMap(Rule.match(listener:))
    return Chain("outbound_ports", nil, (outbound + egress).map { "\($0) \(Rule.reset)" })
  }

  /// An engine would masquerade the node's connection from a container's address. Only a translation ends the search for one.
  private static let keepSource: [String] = ["ip", "ip6"].map {
    "oif \"lo\" meta mark \(TransparentProxy.mark) snat \($0) to \($0) saddr"
  }

  private func inboundRefusals(named name: String) -> Chain {
    let strict = workloads.flatMap(\.strict)
    let rules =
      strict.flatMap { $0.rules(StrictResets.counting + [Rule.reset]) }
      + closedPorts.flatMap(\.scopes).flatMap { $0.rules(["ct state new \(Rule.newConnection) \(Rule.reset)"]) }
    return Chain(name, .input, only: InboundScope.packets(of: strict), rules)
  }

  private var markReplies: [String] {
    guard hasLeftovers || workloads.contains(where: { $0.settings.capturesInbound }) else { return [] }
    return Rule.markReplies(to: TransparentProxy.mark)
  }
}
