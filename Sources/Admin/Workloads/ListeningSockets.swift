import Glibc
import Networking

/// The TCP ports on which programs of this host take connections, as the kernel lists them.
struct ListeningSockets {
  private(set) var addresses: Set<SocketAddress> = []
  /// The users that listen, by port.
  private(set) var owners: [UInt16: Set<uid_t>] = [:]

  static var ofThisHost: ListeningSockets {
    var sockets = ListeningSockets()
    for path in ["/proc/net/tcp", "/proc/net/tcp6"] { sockets.add(listeners(in: path)) }
    return sockets
  }

  /// The kernel lists listening sockets first. Hundreds of thousands of connections may follow, and are not read.
  private static func listeners(in path: String) -> [UInt8] {
    let descriptor = open(path, O_RDONLY | O_CLOEXEC)
    guard descriptor >= 0 else { return [] }
    defer { close(descriptor) }
    var text: [UInt8] = []
    var part = [UInt8](repeating: 0, count: 16 * 1024)
    while text.count < AdminLimits.socketListBytesMax {
      let count = read(descriptor, &part, part.count)
      guard count > 0 else { break }
      text += part[..<count]
      let last = text.split(separator: 0x0A).dropFirst().last { $0.count > 100 }
      if let last, KernelSocket(last)?.state != .listening { break }
    }
    return text
  }

  /// Takes the lines of such a file.
  mutating func add(_ text: [UInt8]) {
    for line in text.split(separator: 0x0A).dropFirst() {
      guard let socket = KernelSocket(line), socket.state == .listening, let port = socket.local.port else { continue }
      addresses.insert(socket.local)
      owners[port, default: []].insert(socket.owner)
    }
  }

  /// The address at which other hosts reach the application at `address`; nil when only programs of this host do, or nothing
  /// listens there.
  ///
  /// - Parameter own: the node's own listening addresses.
  func reachable(_ address: IPAddress, port: UInt16, besides own: Set<SocketAddress>) -> SocketAddress? {
    let everywhere = [IPAddress.any, .v6(high: 0, low: 0)].map { SocketAddress.ip($0, port: port) }
    let places = everywhere + (address.isLoopback ? [] : [.ip(address.unmapped, port: port)])
    return places.first { addresses.contains($0) && !own.contains($0) }
  }
}
