import Membership
import Networking
import Primitives

extension ClusterFile.Node {
  public var hosts: NodeHosts { NodeHosts(address, second: secondAddress) }

  /// The address that other nodes dial.
  public var dialledAddress: String { publicAddress ?? address }
  public var ipAddresses: [IPAddress] { hosts.all.compactMap { IPAddress($0) } }

  mutating func readListen(of object: inout ClusterFileObject) throws(ClusterFileError) {
    guard let text = try object.optionalString("listen") else { return }
    let own: String = try object.nodeAddress(text, key: "listen")
    guard AddressForm.isIPv6(own) == AddressForm.isIPv6(address) else {
      throw object.problem("listen", "has to be of the same family as the address \(address) that leads to it")
    }
    if own != address {
      publicAddress = address
      address = own
    }
  }

  /// Chooses which of a peer's two addresses this node connects to.
  public func peerAddress(_ first: String, second: String?) -> String {
    NodeHosts(first, second: second).reached(from: hosts) ?? first
  }

  /// A port at each address of the node.
  public func socketAddresses(port: UInt16) -> [SocketAddress] {
    hosts.all.compactMap { SocketAddress(endpoint: $0, port: port) }
  }

  /// The socket address at which `peer` reaches the given port of this node.
  public func socketAddress(port: UInt16, from peer: Self) throws(NameError) -> SocketAddress {
    try SocketAddress(parsing: AddressForm.hostPort(hosts.reached(from: peer.hosts) ?? address, port))
  }
}

extension ClusterFile {
  /// Checks that no two nodes share an address, and that every pair has an address family in common.
  func checkAddresses() throws(ClusterFileError) {
    var owners: [String: Node] = [:]
    for node in nodes {
      for address in NodeHosts(node.dialledAddress, second: node.secondAddress).all {
        guard let earlier = owners.updateValue(node, forKey: address) else { continue }
        throw ClusterFileError(
          "\(path):\(node.line): address \(address) of \(node.name) is already used by \(earlier.name) in line \(earlier.line)")
      }
    }
    let single = nodes.filter { $0.secondAddress == nil }
    guard let one = single.first, let other = single.first(where: { $0.hosts.reached(from: one.hosts) == nil }) else { return }
    throw ClusterFileError(
      """
      \(path):\(other.line): \(one.name) at \(one.address) and \(other.name) at \(other.address) have no address family in common; \
      give one of them a secondAddress (with a token: --second-address)
      """)
  }
}

extension ClusterFileObject {
  /// The canonical text of an address that a node can have.
  func nodeAddress(_ text: String, key: String) throws(ClusterFileError) -> String {
    guard let ip = IPAddress(text) else {
      let hint = text.contains(where: "[%/".contains) ? "; write it without brackets, port, zone or prefix length" : ""
      throw problem(key, "'\(text)' is not an IPv4 address such as 192.0.2.7 or an IPv6 address such as 2001:db8::7\(hint)")
    }
    func isIn(_ blocks: String...) -> Bool { blocks.contains { AddressBlock($0)?.contains(ip.bytes) == true } }
    if ip.unmapped != ip { throw problem(key, "'\(text)' is an IPv4 address mapped into IPv6; write \(ip.unmapped)") }
    if isIn("fe80::/10") {
      throw problem(key, "'\(text)' is link-local; write a global or unique local address: ip -6 address show scope global")
    }
    // Unspecified, multicast or reserved.
    if !ip.isLoopback, isIn("0.0.0.0/8", "224.0.0.0/3", "::/96", "ff00::/8") {
      throw problem(key, "'\(text)' is no address at which other nodes could reach this one; write the host's own")
    }
    return "\(ip)"
  }
}
