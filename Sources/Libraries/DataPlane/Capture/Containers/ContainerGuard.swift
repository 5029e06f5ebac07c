import Networking
import Primitives

/// The `--fail-closed` nftables rules for containers. No process owns the rules, so they persist while the mesh is down.
///
/// A container engine opens a container's ports before the mesh can enter the container's network namespace. Two tables close
/// that gap. The `gate`, on the host, blocks connections to every veth interface that it has not admitted yet. A selected
/// container is admitted once its own namespace has the `seal`, which allows only captured connections.
///
/// Both tables drop a SYN instead of rejecting it, so the client retransmits the SYN and then finds the container captured.
public struct ContainerGuard: Sendable {
  private let tableName: String
  private let ports: [UInt16]
  private let exclusions: Exclusions
  private let sealsOtherPorts: Bool

  /// - Parameter ports: the ports to guard. The gate blocks only these, because it also affects containers that are not attached.
  public init(_ selector: ContainerSelector, ports: [UInt16], exclusions: Exclusions, sealsOtherPorts: Bool = false) {
    self.sealsOtherPorts = sealsOtherPorts
    tableName = Self.tableName(selector)
    self.ports = ports
    self.exclusions = exclusions
  }

  private static func tableName(_ selector: ContainerSelector) -> String {
    "mesh_closed_" + selector.instance.replacing(":", with: "/")
  }

  /// A table that filters on bridges, and so covers published ports, host programs and neighbouring containers alike.
  ///
  /// - Parameter interfaces: the indexes of the admitted interfaces. Unlike names and addresses, indexes are not reused.
  func gate(admitting interfaces: Set<UInt32>) -> PacketTable {
    let unlessAdmitted = interfaces.isEmpty ? "" : "oif != { \(interfaces.sorted().map(String.init).joined(separator: ", ")) } "
    let rules =
      ports.isEmpty ? [] : ["tcp dport \(Rule.set(ports)) \(Rule.newConnection) oifname \"veth*\" \(unlessAdmitted)drop"]
    return PacketTable(family: .bridge, name: tableName, isOwned: false, chains: [Chain("gate", .bridgePorts, rules)])
  }

  /// The table that allows only connections which the capture rules have redirected to the node.
  var seal: PacketTable {
    let scope = sealsOtherPorts ? InboundScope(listenersOf: nil, exclusions) : InboundScope(ports: ports, exclusions)
    let inbound = scope?.uncaptured("drop") ?? []
    let redirected = Rule.set(PrivateNetwork.Port.calls + PrivateNetwork.Port.longNames)
    var outbound = ["meta mark \(PrivateNetwork.mark) accept", HoldRules.acceptDirect, "fib daddr type local accept"]
    outbound.append("ct status dnat meta l4proto tcp ct reply proto-src \(redirected) accept")
    outbound += Rule.acceptOutbound(exclusions) + ["\(Rule.newConnection) drop"]
    return PacketTable(
      name: tableName, isOwned: false,
      chains: [
        Chain("time_wait", .prerouting, only: [Rule.newConnection], InboundScope.endTimeWait(for: [scope].compactMap(\.self))),
        Chain("inbound", .beforeDelivery, only: [Rule.newConnection], inbound),
        Chain("outbound", .output, only: [Rule.newConnection], outbound),
      ])
  }

  public func loadGate(admitting interfaces: Set<UInt32>, by host: Nftables) throws(CaptureError) {
    try host.run(gate(admitting: interfaces).replacement)
  }

  public func hasGate(_ host: Nftables) -> Bool { (try? host.run("list table bridge \(tableName)")) != nil }

  public func loadSeal(in network: NetworkNamespace) throws(CaptureError) { try network.nftables().run(seal.replacement) }

  /// Removes the bridge table (`gate`) and all `seal` tables. Returns whether the bridge table existed.
  @discardableResult
  public static func lift(_ selector: ContainerSelector) -> Bool {
    let name = tableName(selector)
    for network in NetworkNamespace.others { _ = try? network.nftables().run("delete table inet \(name)") }
    return (try? Nftables().run("delete table bridge \(name)")) != nil
  }
}
