import CLinux
import Glibc
import Membership
import Networking
import Primitives

extension ClusterFile {
  /// The node that runs on a host, as far as its addresses and what is on its disk tell.
  ///
  /// Loopback addresses are every host's. Behind a translated address only the data directory tells; where nothing does, it is the
  /// first of the file.
  public func node(onHostWith addresses: Set<String>, hasData: (Node) -> Bool) -> Node {
    // The others in such a file are of the day of the join, and this host may have one of their addresses by now.
    if hasJoined, hasData(nodes[0]) { return nodes[0] }
    let here = nodes.filter { !addresses.isDisjoint(with: $0.hosts.all) || $0.address.hasPrefix("127.") }
    let candidates = here.isEmpty ? nodes : here
    return candidates.first(where: hasData) ?? candidates[0]
  }

  /// In the network namespace of the calling thread.
  public static var interfaceAddresses: [String] { addressesOfThisHost().sorted() }

  /// The node that runs on this host.
  public var nodeOfThisHost: Node {
    node(onHostWith: Self.addressesOfThisHost()) { access(dataDirectory(of: $0), F_OK) == 0 }
  }

  /// Says so if nothing ties `nodeOfThisHost` to this host.
  public var hostMismatch: String? {
    let node = nodeOfThisHost
    let own = Self.addressesOfThisHost()
    // A container may see only the socket, and a user may be unable to look.
    let paths: [String] = [dataDirectory(of: node), registrationSocketPath(of: node)]
    let hasFiles = paths.contains(where: { (path: String) in access(path, F_OK) == 0 || errno == EACCES })
    guard !hasJoined, !hasFiles, own.isDisjoint(with: node.hosts.all),
      !node.ipAddresses.contains(where: { $0.isLoopback || (try? Listener.checkAvailable(.ip($0, port: 0))) != nil })
    else { return nil }
    let shown = own.filter { IPAddress($0)?.isLoopback == false && !$0.hasPrefix("fe80:") }.sorted().joined(separator: ", ")
    return "no node of \(path) has an address of this host (\(shown.isEmpty ? "it has only loopback" : shown)). "
      + "Correct the file, or give --node."
  }

  /// IP addresses of this host's interfaces.
  public static func addressesOfThisHost() -> Set<String> { Set(addressesByInterface().map(\.address)) }

  public static func addressesByInterface() -> [(interface: String, address: String)] {
    var first: UnsafeMutablePointer<ifaddrs>?
    guard getifaddrs(&first) == 0 else { return [] }
    defer { freeifaddrs(first) }
    var addresses: [(interface: String, address: String)] = []
    for entry in sequence(first: first, next: { $0?.pointee.ifa_next }) {
      guard let address = entry?.pointee.ifa_addr, let name = entry?.pointee.ifa_name else { continue }
      let raw = UnsafeRawPointer(address)
      let bytes: [UInt8] =
        switch Int32(address.pointee.sa_family) {
        case AF_INET: withUnsafeBytes(of: raw.loadUnaligned(as: sockaddr_in.self).sin_addr) { Array($0) }
        case AF_INET6: withUnsafeBytes(of: raw.loadUnaligned(as: sockaddr_in6.self).sin6_addr) { Array($0) }
        default: []
        }
      if let text = AddressForm.text(of: bytes) { addresses.append((String(cString: name), text)) }
    }
    return addresses
  }
}
