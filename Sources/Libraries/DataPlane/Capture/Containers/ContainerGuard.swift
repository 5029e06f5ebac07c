import Networking
import Primitives

/// The nftables rules that uphold a `Restriction` for containers. No process owns the rules, so they persist while the mesh is down.
///
/// A container's own namespace has the `seal`, which lets restricted traffic pass only if it is captured. So a seal changes
/// nothing for a captured container. An engine opens a container's ports before the mesh can enter that namespace. The `gate`, on
/// the host, therefore blocks connections to every veth interface that it has not admitted yet.
///
/// Both tables drop a SYN instead of rejecting it, so the client retransmits the SYN and then finds the container captured.
public struct ContainerGuard: Sendable {
  /// The state of the table on the host.
  public struct Gate: Sendable, Equatable {
    public let ports: PortSet
    /// Unlike names and addresses, the indexes of interfaces are not reused.
    let admitted: Set<UInt32>

    public init(ports: PortSet, admitting interfaces: Set<UInt32>) {
      self.ports = ports
      admitted = ports.isEmpty ? [] : interfaces
    }
  }

  private let tableName: String
  private let exclusions: Exclusions

  public init(_ selector: ContainerSelector, exclusions: Exclusions = .none) {
    tableName = "mesh_closed_" + selector.instance.replacing(":", with: "/")
    self.exclusions = exclusions
  }

  /// A table that filters on bridges, and so covers published ports, host programs and neighbouring containers alike.
  func table(_ gate: Gate) -> PacketTable {
    let admitted: String = gate.admitted.sorted().map(String.init).joined(separator: ", ")
    let unlessAdmitted: String = admitted.isEmpty ? "" : "oif != { \(admitted) } "
    let rule: String = "tcp dport \(Rule.set(gate.ports)) \(Rule.newConnection) oifname \"veth*\" \(unlessAdmitted)drop"
    return PacketTable(family: .bridge, name: tableName, isOwned: false, chains: [Chain("gate", .bridgePorts, [rule])])
  }

  /// The table that allows restricted connections only if the capture rules have redirected them to the node.
  func seal(_ restriction: Restriction) -> PacketTable {
    let scopes: [InboundScope] =
      restriction.ports.isEmpty ? [] : [InboundScope(listenersOf: nil, at: .all, exclusions)].compactMap(\.self)
    let isRestricted: String = "\(Rule.newConnection) tcp dport \(Rule.set(restriction.ports))"
    // A second TPROXY would take a captured SYN from the node, and give it to an application's transparent listener.
    let isUncaptured: String = "\(isRestricted) meta priority != \(InboundRules.capturedPriority)"
    let redirected = Rule.set(PrivateNetwork.Port.calls + PrivateNetwork.Port.longNames)
    var outbound = ["meta mark \(PrivateNetwork.mark) accept", HoldRules.acceptDirect, "fib daddr type local accept"]
    outbound.append("ct status dnat meta l4proto tcp ct reply proto-src \(redirected) accept")
    outbound += Rule.acceptOutbound(exclusions) + ["\(Rule.newConnection) drop"]
    return PacketTable(
      name: tableName, isOwned: false,
      chains: [
        Chain("time_wait", .prerouting, only: [isUncaptured], InboundScope.endTimeWait(for: scopes)),
        Chain("inbound", .beforeDelivery, only: [isRestricted], scopes.flatMap { $0.uncaptured("drop") }),
        Chain("outbound", .output, only: [Rule.newConnection], restriction.isRegistryOnly ? outbound : []),
      ])
  }

  /// A gate without ports leaves no table.
  public func load(_ gate: Gate, by host: Nftables) throws(CaptureError) {
    if !gate.ports.isEmpty {
      try host.run(table(gate).replacement)
    } else if hasGate(host) {
      try host.run(table(gate).removal)
    }
  }

  public func hasGate(_ host: Nftables) -> Bool { (try? host.run("list table bridge \(tableName)")) != nil }

  /// A restriction that forbids nothing leaves no table.
  public func loadSeal(_ restriction: Restriction, in network: NetworkNamespace) throws(CaptureError) {
    if restriction != Restriction() {
      try network.nftables().run(seal(restriction).replacement)
    } else if hasSeal(in: network) {
      try network.nftables().run(seal(restriction).removal)
    }
  }

  public func hasSeal(in network: NetworkNamespace) -> Bool {
    (try? network.nftables().run("list table inet \(tableName)")) != nil
  }

  public func liftSeals(besides kept: Set<NetworkNamespace>) {
    for network in NetworkNamespace.others where !kept.contains(network) { try? loadSeal(Restriction(), in: network) }
  }

  /// Removes the gate and all seals. Returns whether the gate existed.
  @discardableResult
  public func lift() -> Bool {
    liftSeals(besides: [])
    return (try? Nftables().run("delete table bridge \(tableName)")) != nil
  }
}
