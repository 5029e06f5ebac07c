import Cluster
import Glibc
import Membership
import Networking
import Primitives

/// Chooses a replacement for an address that the host has lost.
enum AddressChoice {
  private static let privateBlocks = ["10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "100.64.0.0/10", "fc00::/7"]
  private static let unusableBlocks = ["169.254.0.0/16", "fe80::/10"]

  /// Picks the closest address in the same /24 or /64, or else the source address of the route to the cluster.
  ///
  /// Never a public one for a private one: while a VPN is down, the default route is no way to the cluster.
  ///
  /// - Parameter sources: the addresses from which the host reaches other nodes, then that of its default route.
  static func replacement(for lost: IPAddress, among own: [IPAddress], sources: [IPAddress]) -> IPAddress? {
    let usable = own.filter { address in
      address.isV6 == lost.isV6 && !address.isLoopback && !isIn(unusableBlocks, address)
        && (isIn(privateBlocks, address) || !isIn(privateBlocks, lost))
    }
    let neighbours = usable.filter { commonBits($0, lost) >= (lost.isV6 ? 64 : 24) }
    return neighbours.max { commonBits($0, lost) < commonBits($1, lost) } ?? sources.first(where: usable.contains)
  }

  private static func isIn(_ blocks: [String], _ address: IPAddress) -> Bool {
    blocks.contains { AddressBlock($0)?.contains(address.bytes) == true }
  }

  private static func commonBits(_ a: IPAddress, _ b: IPAddress) -> Int {
    let differences = zip(a.bytes, b.bytes).map(^)
    guard let first = differences.firstIndex(where: { $0 != 0 }) else { return differences.count * 8 }
    return first * 8 + differences[first].leadingZeroBitCount
  }
}

/// Chooses a node's listening addresses: those in the cluster file while the host has them, or else their replacements.
struct NodePlacement: Sendable {
  private let file: ClusterFile
  private let written: ClusterFile.Node
  /// The node's entry, with the addresses that it actually listens on.
  private(set) var node: ClusterFile.Node

  private static let interval: Duration = .seconds(2)
  /// How many checks must agree before the node moves. A DHCP renewal or a replugged cable removes an address briefly.
  private static let looks = 3

  init(of written: ClusterFile.Node, in file: ClusterFile) {
    self.file = file
    self.written = written
    node = written
    // At a first start a missing address is a mistake in the file, or the wrong host.
    if fileExists("\(file.dataDirectory(of: written))/node.json") { node = present }
  }

  static func note(of node: ClusterFile.Node, in file: ClusterFile) -> String? {
    guard let written = file.nodes.first(where: { $0.name == node.name }), written.hosts != node.hosts else { return nil }
    return "this host does not have \(Set(written.hosts.all).subtracting(node.hosts.all).sorted().joined(separator: " and ")), "
      + "so the node runs at \(node.hosts.all.joined(separator: " and ")); correct \(file.path) when there is time"
  }

  /// Waits until the node must move, and returns its new addresses; nil if cancelled or if it will never move.
  func nextAddresses() async -> [String]? {
    guard written.ipAddresses.contains(where: { !$0.isLoopback }) else { return nil }
    var differing = 0
    while (try? await Task.sleep(for: Self.interval)) != nil {
      let hosts = present.hosts
      differing = hosts == node.hosts ? 0 : differing + 1
      if differing == Self.looks { return hosts.all }
    }
    return nil
  }

  private var present: ClusterFile.Node {
    var next = written
    next.address = place(written.address, now: node.address)
    next.secondAddress = written.secondAddress.map { place($0, now: node.secondAddress ?? $0) }
    return next
  }

  private func place(_ wanted: String, now current: String) -> String {
    guard let lost = IPAddress(wanted), !lost.isLoopback else { return wanted }
    let moving = AbsentAddresses.inForce.map(\.description)
    let own = ClusterFile.interfaceAddresses.filter { $0 == wanted || !moving.contains($0) }
    if own.contains(wanted) || Self.canBind(lost) { return wanted }
    if own.contains(current) { return current }
    let peers = file.nodes.filter { $0.name != written.name }.flatMap(\.ipAddresses)
    let sources = (peers + IPAddress.beyondDefaultRoute).compactMap(\.sourceOfRoute)
    return AddressChoice.replacement(for: lost, among: own.compactMap { IPAddress($0) }, sources: sources).map { "\($0)" }
      ?? current
  }

  /// Also true for an address of a local route, or for any address if `ip_nonlocal_bind` is set.
  private static func canBind(_ address: IPAddress) -> Bool {
    do throws(SystemError) { try Listener.checkAvailable(.ip(address, port: 0)) } catch { return error.code != EADDRNOTAVAIL }
    return true
  }
}

extension ClusterFile {
  /// The node with the addresses at which it would start now, and a note where those are not the file's.
  public func placed(_ node: Node) -> (node: Node, note: String?) {
    let placed = NodePlacement(of: node, in: self).node
    return (placed, NodePlacement.note(of: placed, in: self))
  }
}

extension IPAddress {
  /// Addresses reserved for documentation, which only a default route matches.
  public static let beyondDefaultRoute = ["198.51.100.1", "2001:db8:ffff::1"].compactMap { IPAddress($0) }

  /// The source address that this host would use to reach this address. The lookup sends no packet.
  public var sourceOfRoute: IPAddress? { try? Socket.datagrams(to: .ip(self, port: MeshPorts().link)).localAddress?.ip }
}
