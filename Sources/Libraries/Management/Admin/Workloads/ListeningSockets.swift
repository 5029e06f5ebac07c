import Glibc
import Networking

/// The ports on which programs of this host take connections or datagrams, as the kernel lists them.
package struct ListeningSockets {
  /// The users that listen at each address.
  private var listeners: [SocketAddress: Set<uid_t>] = [:]
  package var addresses: Set<SocketAddress> { Set(listeners.keys) }
  /// The users that listen, by port.
  private(set) var owners: [UInt16: Set<uid_t>] = [:]
  /// For each address, the users that own an unconnected UDP socket bound to it.
  private var receivers: [SocketAddress: Set<uid_t>] = [:]

  /// TCP only.
  package static var ofThisHost: ListeningSockets {
    var sockets = ListeningSockets()
    for path in ["/proc/net/tcp", "/proc/net/tcp6"] { sockets.add(KernelSocket.lines(of: path, listenersOnly: true)) }
    return sockets
  }

  static var ofThisHostWithUDP: ListeningSockets {
    var sockets: ListeningSockets = ofThisHost
    for path in ["/proc/net/udp", "/proc/net/udp6"] { sockets.add(udp: KernelSocket.lines(of: path, listenersOnly: false)) }
    return sockets
  }

  /// The users that have a connection to each of these addresses, or nil if the kernel does not tell.
  static func clients(of servers: Set<SocketAddress>) -> [SocketAddress: Set<uid_t>]? {
    guard let connections = OpenConnection.all else { return nil }
    var users: [SocketAddress: Set<uid_t>] = [:]
    for connection in connections {
      let host: IPAddress = connection.remoteAddress
      let called = SocketAddress.ip(host, port: connection.remotePort)
      let everywhere = SocketAddress.ip(host.isV6 ? .v6(high: 0, low: 0) : .any, port: connection.remotePort)
      let places = host.isLoopback || host == connection.localAddress ? [called, everywhere] : [called]
      if let server = places.first(where: servers.contains) { users[server, default: []].insert(connection.user) }
    }
    return users
  }

  /// The users that would get a connection to the address.
  func owners(at address: IPAddress, port: UInt16) -> Set<uid_t> {
    KernelSocket.places(serving: address).lazy.compactMap { listeners[.ip($0, port: port)] }.first ?? []
  }

  /// The users that may receive a datagram to the address. Users can share a UDP port, so shadowed sockets count too.
  func udpOwners(at address: IPAddress, port: UInt16) -> Set<uid_t> {
    Set(KernelSocket.places(serving: address).flatMap { receivers[.ip($0, port: port)] ?? [] })
  }

  /// Parses the lines of one of the kernel's socket lists.
  mutating func add(_ text: [UInt8]) {
    for line in text.split(separator: 0x0A).dropFirst() {
      guard let socket = KernelSocket(line), socket.state == .listening, let port = socket.local.port else { continue }
      listeners[socket.local, default: []].insert(socket.owner)
      owners[port, default: []].insert(socket.owner)
    }
  }

  mutating func add(udp text: [UInt8]) {
    for line in text.split(separator: 0x0A).dropFirst() {
      guard let socket = KernelSocket(line), socket.state == .unconnected else { continue }
      receivers[socket.local, default: []].insert(socket.owner)
    }
  }

  /// The address at which other hosts reach the application at `address`; nil when only programs of this host do, or nothing
  /// listens there.
  ///
  /// - Parameter own: the node's own listening addresses.
  func reachable(_ address: IPAddress, port: UInt16, besides own: Set<SocketAddress>) -> SocketAddress? {
    let everywhere = [IPAddress.any, .v6(high: 0, low: 0)].map { SocketAddress.ip($0, port: port) }
    let places = everywhere + (address.isLoopback ? [] : [.ip(address.unmapped, port: port)])
    return places.first { listeners[$0] != nil && !own.contains($0) }
  }
}
