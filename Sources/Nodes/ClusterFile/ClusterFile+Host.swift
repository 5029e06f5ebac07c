import CLinux
import Glibc
import Primitives

extension ClusterFile {
  /// The node that runs on a host, as far as its addresses and what is on its disk tell.
  ///
  /// Loopback addresses are every host's. Behind a translated address only the data directory tells; where nothing does, it is the
  /// first of the file.
  public func node(onHostWith addresses: Set<String>, hasData: (Node) -> Bool) -> Node {
    let here = nodes.filter { addresses.contains($0.address) || $0.address.hasPrefix("127.") }
    let candidates = here.isEmpty ? nodes : here
    return candidates.first(where: hasData) ?? candidates[0]
  }

  /// In the network namespace of the calling thread.
  public static var interfaceAddresses: [String] { addressesOfThisHost().sorted() }

  /// The node that runs on this host.
  public var nodeOfThisHost: Node {
    node(onHostWith: Self.addressesOfThisHost()) { access(dataDirectory(of: $0), F_OK) == 0 }
  }

  /// IPv4 addresses of this host's interfaces.
  private static func addressesOfThisHost() -> Set<String> {
    var first: UnsafeMutablePointer<ifaddrs>?
    guard getifaddrs(&first) == 0 else { return [] }
    defer { freeifaddrs(first) }
    var addresses: Set<String> = []
    for entry in sequence(first: first, next: { $0?.pointee.ifa_next }) {
      guard let address = entry?.pointee.ifa_addr, address.pointee.sa_family == sa_family_t(AF_INET) else { continue }
      let bytes = address.withMemoryRebound(to: sockaddr_in.self, capacity: 1) { socket in
        withUnsafeBytes(of: socket.pointee.sin_addr) { Array($0) }
      }
      addresses.insert(bytes.map(String.init).joined(separator: "."))
    }
    return addresses
  }
}
