import CLinux
import Glibc
import Synchronization

/// An application's own network namespace, accessed through sockets that were created inside it.
///
/// This process identifies each namespace by a loopback address that has no meaning outside the process. Connecting to that
/// address reaches the application. Listening on that address accepts the application's outbound connections.
public final class PrivateNetwork: Sendable {
  /// The ports inside the namespace to which the application's traffic is redirected, one each for IPv4 and IPv6.
  public enum Port {
    public static let calls: [UInt16] = [15_001, 15_002]
    public static let names: [UInt16] = [15_053, 15_054]
    /// The ports of DNS queries over TCP.
    public static let longNames: [UInt16] = [15_055, 15_056]
    /// The ports to which a container's inbound connections are redirected.
    public static let inbound: [UInt16] = [15_006, 15_007]
    public static let all: [UInt16] = calls + names + longNames + inbound
  }

  /// Packets of sockets with this mark are not redirected.
  public static let mark: UInt32 = 1

  /// The loopback address that identifies this network namespace within this process.
  public let address: IPAddress
  /// The address that the application listens on, as seen inside the namespace.
  public let application: IPAddress
  /// Nil if the namespace has only loopback, or was set up by a process of an older version.
  public var container: ContainerInterfaces? { interfaces.withLock { $0 } }
  /// Lists the namespace's listening sockets. Nil if an older version set it up, without `SYNQueue.Verdict.direct` rules.
  public let listeners: ListenerTable?
  public let clientAddresses = TransparentDialer()
  private let interfaces: Mutex<ContainerInterfaces?>
  /// The helper process that creates sockets inside the namespace, and the name of its Unix socket.
  private let maker: (name: String, process: Int32)
  /// Stream sockets of the application's address family.
  private let pool: SocketPool
  private let otherPools: Mutex<[InsideSocketKind: SocketPool]> = Mutex([:])
  /// The listening sockets, keyed by their port inside the namespace.
  private let listening: [UInt16: Int32]
  /// The netlink socket for the namespace's `SYNQueue`. Nil if an older version set up the namespace.
  private let netlink: Int32?

  /// Receives a network namespace's sockets from the helper process that set it up.
  ///
  /// - Parameters:
  ///   - name: the name of that process's Unix socket.
  ///   - process: the process that must be behind that socket.
  ///   - application: where the application listens.
  public init(
    from name: String, of process: Int32, application: IPAddress, at address: IPAddress, container: ContainerInterfaces? = nil
  ) throws(SystemError) {
    let operation = "take over the network of process \(process)"
    let connection = try Self.connect(toMaker: name, process)
    var listening: [UInt16: Int32] = [:]
    var queueSockets: [Int32] = []
    var table: ListenerTable?
    // Ask for the helper's bound sockets, and sort them by kind: listeners, the `ListenerTable`'s socket, and the `SYNQueue`'s.
    _ = SocketPool.send(0, to: connection.descriptor)
    for descriptor in SocketPool.receive(connection.descriptor, within: SocketLimits.privateNetworkTimeout) ?? [] {
      if let port = Socket.address(descriptor, getsockname)?.port {
        if let former = listening.updateValue(descriptor, forKey: port) { close(former) }
      } else if Self.netlinkProtocol(of: descriptor) == SocketDump.netlinkProtocol {
        table = ListenerTable(adopting: descriptor)
      } else {
        queueSockets.append(descriptor)
      }
    }
    guard listening[Port.calls[0]] != nil else {
      for descriptor in listening.values + queueSockets { close(descriptor) }
      throw SystemError(operation, code: EPROTO)
    }
    for descriptor in queueSockets.dropFirst() { close(descriptor) }
    netlink = queueSockets.first
    self.listening = listening
    self.application = application
    self.address = address
    listeners = table
    interfaces = Mutex(container)
    maker = (name, process)
    pool = SocketPool(from: connection, size: SocketLimits.privateSocketsKept)
    // Prefetch these sockets, so that the container's first DNS query need not wait for them.
    for kind in [InsideSocketKind.datagramV4, .netfilter] { _ = pool(of: kind) }
  }

  private static func netlinkProtocol(of descriptor: Int32) -> Int32? {
    var number: Int32 = 0
    var length = socklen_t(MemoryLayout<Int32>.size)
    return getsockopt(descriptor, SOL_SOCKET, SO_PROTOCOL, &number, &length) == 0 ? number : nil
  }

  private static func connect(toMaker name: String, _ process: Int32) throws(SystemError) -> Socket {
    let connection = try Socket.connect(to: .unix(path: name))
    guard try connection.peerCredentials().process == process else {
      throw SystemError("take over the network of process \(process)", code: EPERM)
    }
    return connection
  }

  deinit {
    for descriptor in listening.values { close(descriptor) }
    if let netlink { close(netlink) }
  }

  /// The ports that have a listening socket inside the namespace.
  public var ports: Set<UInt16> { Set(listening.keys) }

  /// Updates the container's interfaces.
  public func use(_ new: ContainerInterfaces) { interfaces.withLock { $0 = new } }

  // MARK: Sockets

  /// Begins to connect to the application.
  ///
  /// - Parameter source: the source address to bind inside the namespace. It is ignored if the application has no route to it.
  func connect(port: UInt16, from source: IPAddress?) throws(SystemError) -> Socket {
    let server = address(ofPort: port, for: nil)
    let socket = try makeSocket(like: server)
    try socket.beginConnecting(to: .ip(server, port: port), from: source.flatMap { hasRoute(to: $0) ? $0 : nil })
    return socket
  }

  /// Connects with the client's IP, or a stand-in for it, as the source, if the application can reply to that address.
  func connect(port: UInt16, as client: IPAddress) throws(SystemError) -> Socket {
    let server = address(ofPort: port, for: client)
    let standIn = TransparentProxy.standIn(isV6: server.isV6)
    let canReplyToClient = client.isV6 == server.isV6 && hasRoute(to: client)
    for source in canReplyToClient ? [client, standIn] : [standIn] {
      if let socket = try clientAddresses.connect(to: .ip(server, port: port), as: source, among: listeners, make: makeSocket) {
        return socket
      }
    }
    return try connect(port: port, from: nil)
  }

  /// Starts a connection as the container would, with its source address, its routes and the container engine's firewall.
  public func connect(outTo server: SocketAddress, from source: IPAddress? = nil, isDatagram: Bool = false) throws(SystemError)
    -> Socket
  {
    let kind: InsideSocketKind = server.family == AF_INET6 ? .datagramV6 : .datagramV4
    guard let ip = server.ip else { throw noSocket }
    let socket: Socket
    if isDatagram {
      guard let descriptor = pool(of: kind)?.take() else { throw noSocket }
      socket = Socket(adopting: descriptor)
    } else {
      socket = try makeSocket(like: ip)
    }
    try socket.beginConnecting(to: server, from: source)
    return socket
  }

  /// Returns the address at which to call a port. A container's server may listen on only one of its addresses.
  private func address(ofPort port: UInt16, for client: IPAddress?) -> IPAddress {
    guard let container, !application.isLoopback else { return application }
    let addresses = container.own
    guard addresses.count > 1, let portListeners = listeners?.entries(port: port) else {
      return addresses.contains(application) ? application : addresses.first ?? application
    }
    return container.address(among: portListeners, for: client, usual: application) ?? application
  }

  private func hasRoute(to address: IPAddress) -> Bool { container?.hasRoute(to: address) ?? true }

  private func makeSocket(like address: IPAddress) throws(SystemError) -> Socket {
    let familyPool = if address.isV6 == application.isV6 { pool } else { pool(of: address.isV6 ? .streamV6 : .streamV4) }
    guard let descriptor = familyPool?.take() else { throw noSocket }
    _ = cl_set_no_delay(descriptor)
    return Socket(adopting: descriptor)
  }

  private var noSocket: SystemError { SystemError("make a socket in the network of \(address)", code: EHOSTUNREACH) }

  /// Nil unless the network is a container's.
  public func makeConntrackTable() -> ConntrackTable? { pool(of: .netfilter)?.take().map(ConntrackTable.init(adopting:)) }

  /// Duplicates the descriptor of a socket that is bound inside the namespace.
  func bound(to port: UInt16) throws(SystemError) -> Int32 {
    let operation = "listen on \(port) in the network of \(address)"
    guard let descriptor = listening[port] else { throw SystemError(operation, code: EADDRNOTAVAIL) }
    let copy = fcntl(descriptor, F_DUPFD_CLOEXEC, 3)
    guard copy >= 0 else { throw .last(operation) }
    return copy
  }

  /// Duplicates the descriptor of the namespace's netlink socket, or returns `-errno`.
  func queueSocket() -> Int32 {
    guard let netlink else { return -EOPNOTSUPP }
    let copy = fcntl(netlink, F_DUPFD_CLOEXEC, 3)
    return copy < 0 ? -errno : copy
  }

  /// Returns the pool for an extra kind of socket, which is opened on first use. Only a container's helper offers these.
  private func pool(of kind: InsideSocketKind) -> SocketPool? {
    guard container != nil else { return nil }
    return otherPools.withLock { pools in
      if pools[kind] == nil, let connection = try? Self.connect(toMaker: maker.name, maker.process),
        SocketPool.send(kind.rawValue, to: connection.descriptor)
      {
        pools[kind] = SocketPool(from: connection, size: kind == .netfilter ? 2 : SocketLimits.otherPrivateSocketsKept)
      }
      return pools[kind]
    }
  }
}

/// The registry of applications' network namespaces, keyed by the loopback address assigned to each.
public enum PrivateNetworks {
  private static let known = Mutex<[IPAddress: PrivateNetwork]>([:])
  private static let count = Atomic<Int>(0)
  /// How many addresses have been assigned so far.
  private static let given = Atomic<UInt32>(0)

  /// Returns the namespace that the address identifies. If there are no namespaces, this costs a single load.
  public static func at(_ address: IPAddress) -> PrivateNetwork? {
    count.load(ordering: .relaxed) == 0 ? nil : known.withLock { $0[address] }
  }

  public static var containers: [IPAddress: ContainerInterfaces] { known.withLock { $0.compactMapValues(\.container) } }

  /// Whether the address identified a namespace that no longer exists. Connecting to it would reach a server on the host.
  static func isStale(_ address: IPAddress) -> Bool {
    guard case .v4(let bits) = address, bits > first, bits <= last else { return false }
    return bits - first <= given.load(ordering: .relaxed) && at(address) == nil
  }

  /// Registers a namespace under an address from an otherwise unused block. Addresses are not reused soon, because ports on them
  /// may still be open.
  public static func join(
    from name: String, of process: Int32, application: IPAddress, container: ContainerInterfaces? = nil
  ) throws(SystemError) -> PrivateNetwork {
    let number = given.add(1, ordering: .relaxed).newValue
    let address = IPAddress.v4(first + number % (last - first))
    guard at(address) == nil else { throw SystemError("name another private network", code: EADDRINUSE) }
    let network = try PrivateNetwork(from: name, of: process, application: application, at: address, container: container)
    known.withLock { $0[address] = network }
    count.add(1, ordering: .relaxed)
    return network
  }

  /// Forgets a network whose application is gone.
  public static func leave(_ network: PrivateNetwork) {
    // Keep the namespace during a reload: the old process loses its registrations, but still forwards calls to them.
    guard !DescriptorStore.shared.isFrozen else { return }
    let wasRegistered = known.withLock { $0.removeValue(forKey: network.address) != nil }
    if wasRegistered { count.subtract(1, ordering: .relaxed) }
  }

  /// 127.115.0.1 to 127.115.255.254
  private static let first: UInt32 = 0x7F73_0001
  private static let last: UInt32 = 0x7F73_FFFF
}

extension SocketAddress {
  public var isInPrivateNetwork: Bool { ip.flatMap(PrivateNetworks.at) != nil }
}
