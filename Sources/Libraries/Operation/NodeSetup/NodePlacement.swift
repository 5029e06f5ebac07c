import Cluster
import Glibc
import Membership
import Networking
import Primitives

/// Chooses a node's listening addresses: those in the cluster file while the host has them, or else their replacements.
public struct NodePlacement: Sendable {
  private let file: ClusterFile
  private let written: ClusterFile.Node
  /// The node's entry, with the addresses that it actually listens on.
  public private(set) var node: ClusterFile.Node

  private static let interval: Duration = .seconds(2)
  /// How many checks must agree before the node moves. A DHCP renewal or a replugged cable removes an address briefly.
  private static let looks = 3
  /// Enough for an address of each family, with its prefix length.
  private static let subnetsBytesMax: Int = 128

  public init(of written: ClusterFile.Node, in file: ClusterFile) {
    self.file = file
    self.written = written
    node = written
    update()
  }

  /// Looks at the host's addresses again. Only for a node that does not listen yet.
  public mutating func update() {
    // A first start does not move: its address may be a mistake in the file, or belong to another host.
    if fileExists("\(file.dataDirectory(of: written))/node.json") { node = placedNow }
  }

  /// Says what the node waits for, if it cannot listen at one of its addresses.
  public var lack: String? { waitText(for: node.ipAddresses.filter { !Self.canBind($0, port: file.ports.mesh) }) }

  private func waitText(for missing: [IPAddress]) -> String? {
    guard !missing.isEmpty else { return nil }
    return "waiting for the address \(missing.map(\.description).joined(separator: " and ")), which this host does not have; "
      + "if it has changed for good, correct \(file.path) and restart the node"
  }

  private var subnetsPath: String { "\(file.dataDirectory(of: written))/subnets" }
  private var savedSubnets: [UInt8] { (try? readFile(subnetsPath, bytesMax: Self.subnetsBytesMax)) ?? [] }

  /// Saves the prefix lengths of the node's addresses, since the host no longer tells them once an address is gone.
  /// Without this file, a replacement must lie in the same /24 or /64.
  public func rememberSubnets() {
    let held = ClusterFile.hostInterfaces().filter {
      node.hosts.all.contains($0.address) && !AddressForm.isLoopback($0.address)
    }
    let text = held.flatMap { "\($0.withPrefix)\n".utf8 }
    if held.count >= node.hosts.all.count, text != savedSubnets { try? replaceFile(subnetsPath, with: text, mode: 0o600) }
  }

  public static func note(of node: ClusterFile.Node, in file: ClusterFile) -> String? {
    guard let written = file.nodes.first(where: { $0.name == node.name }), written.hosts != node.hosts else { return nil }
    return "this host does not have \(Set(written.hosts.all).subtracting(node.hosts.all).sorted().joined(separator: " and ")), "
      + "so the node runs at \(node.hosts.all.joined(separator: " and ")); correct \(file.path) when there is time"
  }

  /// Waits until the node must move, and returns its new addresses; nil if cancelled or if it will never move.
  public func nextAddresses(warn: @Sendable (String) -> Void, inform: @Sendable (String) -> Void) async -> [String]? {
    guard written.ipAddresses.contains(where: { !$0.isLoopback }) else { return nil }
    var differingChecks = 0
    var awaited: [IPAddress] = []
    while (try? await Task.sleep(for: Self.interval)) != nil {
      let next = placedNow
      differingChecks = next.hosts == node.hosts ? 0 : differingChecks + 1
      if differingChecks == Self.looks { return next.hosts.all }
      let missing = next.ipAddresses.filter { !Self.canBind($0) }
      guard differingChecks == 0, missing != awaited else { continue }
      awaited = missing
      if let text = waitText(for: missing) { warn(text) } else { inform("this host has the node's address again") }
    }
    return nil
  }

  /// The node with the addresses that it should have, given the host's addresses at this moment.
  private var placedNow: ClusterFile.Node {
    var next = written
    next.address = place(written.address, now: node.address)
    next.secondAddress = written.secondAddress.map { place($0, now: node.secondAddress ?? $0) }
    return next
  }

  /// Chooses one address: the file's if the host has it, else the one in use if the host has that, else a replacement.
  /// Without a replacement, the node stays with the address in use.
  private func place(_ wanted: String, now current: String) -> String {
    guard let lost = IPAddress(wanted), !lost.isLoopback else { return wanted }
    let gatewayVIPs = AbsentAddresses.inForce.map(\.description)
    let interfaces = ClusterFile.hostInterfaces().filter { $0.address == wanted || !gatewayVIPs.contains($0.address) }
    if interfaces.contains(where: { $0.address == wanted }) || Self.canBind(lost) { return wanted }
    if interfaces.contains(where: { $0.address == current }) { return current }
    let formerSubnets = savedSubnets.split(separator: ASCII.newline).compactMap {
      AddressBlock(String(decoding: $0, as: UTF8.self))
    }
    return AddressChoice.replacement(
      for: lost, among: interfaces.compactMap { AddressBlock($0.withPrefix) }, earlier: formerSubnets)
      ?? current
  }

  /// Whether the host has the address. Also true for an address of a local route, or for any address if `ip_nonlocal_bind` is set.
  private static func canBind(_ address: IPAddress, port: UInt16 = 0) -> Bool {
    do throws(SystemError) { try Listener.checkAvailable(.ip(address, port: port)) } catch {
      return error.code != EADDRNOTAVAIL
    }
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
