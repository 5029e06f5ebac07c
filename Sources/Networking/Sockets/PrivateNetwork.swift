import CLinux
import Glibc
import Synchronization

/// The network of an application that has one for itself, by sockets that were made inside it.
///
/// This process gives each such network an address, which nobody else knows: connecting to it leads to the application, and listening
/// there takes the calls that the application makes.
public final class PrivateNetwork: Sendable {
  /// Ports inside that the application's calls are redirected to. IPv4 and IPv6 have one each.
  public enum Port {
    public static let calls: [UInt16] = [15_001, 15_002]
    public static let names: [UInt16] = [15_053, 15_054]
    /// The ports of DNS queries over TCP.
    public static let longNames: [UInt16] = [15_055, 15_056]
    /// The ports of connections from outside, where the network is a container's.
    public static let inbound: [UInt16] = [15_006, 15_007]
  }

  /// Packets of sockets with this mark are not redirected.
  public static let mark: UInt32 = 1

  private struct Stock {
    /// Unconnected sockets.
    var ready: [Int32] = []
    /// Sockets that were asked for and have not come.
    var awaited = 0
  }

  /// The address by which this process names the network.
  public let address: IPAddress
  /// Where the application listens, as it is called inside.
  public let application: IPAddress
  private let maker: Int32
  private let stock = Mutex(Stock())
  /// By port inside.
  private let listening: [UInt16: Int32]
  /// For its `SYNQueue`; nil from a process of an earlier version.
  private let netlink: Int32?

  /// Gets the sockets of a network from the process that has made it.
  ///
  /// - Parameters:
  ///   - name: the name of that process's Unix socket.
  ///   - process: the process that must be behind that socket.
  ///   - application: where the application listens.
  public init(from name: String, of process: Int32, application: IPAddress, at address: IPAddress) throws(SystemError) {
    let operation = "take over the network of process \(process)"
    let connection = try Socket.connect(to: .unix(path: name))
    guard try connection.peerCredentials().process == process else { throw SystemError(operation, code: EPERM) }
    var listening: [UInt16: Int32] = [:]
    var others: [Int32] = []
    _ = Self.ask(connection.descriptor, for: 0)
    for descriptor in Self.receive(connection.descriptor, within: SocketLimits.privateNetworkTimeout) {
      if let port = Socket.address(descriptor, getsockname)?.port {
        if let former = listening.updateValue(descriptor, forKey: port) { close(former) }
      } else {
        others.append(descriptor)
      }
    }
    guard listening[Port.calls[0]] != nil else {
      for descriptor in listening.values + others { close(descriptor) }
      throw SystemError(operation, code: EPROTO)
    }
    for descriptor in others.dropFirst() { close(descriptor) }
    netlink = others.first
    self.listening = listening
    self.application = application
    self.address = address
    maker = connection.release()
    stock.withLock { refill(&$0) }
  }

  deinit {
    for descriptor in listening.values { close(descriptor) }
    for descriptor in stock.withLock({ $0.ready }) { close(descriptor) }
    if let netlink { close(netlink) }
    close(maker)
  }

  /// The ports that it can be listened at.
  public var ports: Set<UInt16> { Set(listening.keys) }

  // MARK: Sockets

  /// Begins to connect to the application.
  ///
  /// - Parameter source: the address that it sees, where the network allows that one.
  func connect(port: UInt16, from source: SocketAddress?) throws(SystemError) -> Socket {
    let operation = "connect to \(SocketAddress.ip(application, port: port)) in the network of \(address)"
    guard let descriptor = take() else { throw SystemError(operation, code: EHOSTUNREACH) }
    let socket = Socket(adopting: descriptor)
    _ = cl_set_no_delay(descriptor)
    do throws(SystemError) {
      if let source {
        _ = cl_set_reuse_address(descriptor)
        try Socket.bind(descriptor, to: source)
      }
    } catch {
      // Sockets from a process of an earlier version are not transparent. The application then sees its own address.
      if error.code != EADDRNOTAVAIL || application.isLoopback { throw error }
    }
    let result = SocketAddress.ip(application, port: port).withSockaddr { Glibc.connect(descriptor, $0, $1) }
    if let result, result < 0, errno != EINPROGRESS, errno != EINTR { throw .last(operation) }
    return socket
  }

  /// Another descriptor of a socket that is bound inside.
  func bound(to port: UInt16) throws(SystemError) -> Int32 {
    let operation = "listen on \(port) in the network of \(address)"
    guard let descriptor = listening[port] else { throw SystemError(operation, code: EADDRNOTAVAIL) }
    let copy = fcntl(descriptor, F_DUPFD_CLOEXEC, 3)
    guard copy >= 0 else { throw .last(operation) }
    return copy
  }

  /// Another descriptor of a netlink socket that was made inside, or `-errno`.
  func queueSocket() -> Int32 {
    guard let netlink else { return -EOPNOTSUPP }
    let copy = fcntl(netlink, F_DUPFD_CLOEXEC, 3)
    return copy < 0 ? -errno : copy
  }

  private func take() -> Int32? {
    stock.withLock { stock in
      if stock.ready.count < SocketLimits.privateSocketsKept / 2 { collect(&stock, within: .zero) }
      // More connections at once than there were sockets: they are made in some microseconds.
      if stock.ready.isEmpty { collect(&stock, within: SocketLimits.privateNetworkTimeout) }
      let taken = stock.ready.popLast()
      refill(&stock)
      return taken
    }
  }

  private func collect(_ stock: inout Stock, within timeout: Duration) {
    guard stock.awaited > 0 else { return }
    let came = Self.receive(maker, within: timeout)
    stock.ready += came
    stock.awaited -= min(stock.awaited, came.count)
  }

  private func refill(_ stock: inout Stock) {
    let missing = SocketLimits.privateSocketsKept - stock.ready.count - stock.awaited
    guard missing >= SocketLimits.privateSocketsKept / 2, Self.ask(maker, for: UInt8(clamping: missing)) else { return }
    stock.awaited += missing
  }

  /// Asks for so many sockets; for 0: for those that are bound.
  private static func ask(_ maker: Int32, for count: UInt8) -> Bool {
    withUnsafeBytes(of: count) { cl_send(maker, $0.baseAddress, 1) } == 1
  }

  private static func receive(_ maker: Int32, within timeout: Duration) -> [Int32] {
    var wait = pollfd(fd: maker, events: Int16(POLLIN), revents: 0)
    guard
      poll(&wait, 1, Int32(timeout.components.seconds * 1000 + timeout.components.attoseconds / 1_000_000_000_000_000)) > 0
    else { return [] }
    var descriptors = [Int32](repeating: -1, count: Int(CL_DESCRIPTORS_MAX))
    var count: Int32 = 0
    var byte: UInt8 = 0
    guard cl_receive_descriptors(maker, &byte, 1, &descriptors, &count) > 0 else { return [] }
    return Array(descriptors.prefix(Int(count)))
  }
}

/// The private networks of this process's applications, by the addresses that it has given them.
public enum PrivateNetworks {
  private static let known = Mutex<[IPAddress: PrivateNetwork]>([:])
  private static let count = Atomic<Int>(0)
  private static let given = Atomic<UInt32>(0)

  /// The network that the address stands for. Where there is none at all, asking costs a load.
  public static func at(_ address: IPAddress) -> PrivateNetwork? {
    count.load(ordering: .relaxed) == 0 ? nil : known.withLock { $0[address] }
  }

  /// Takes a network in, under an address of a block that programs do not use. None is given again soon: ports that were open at it may
  /// not be closed yet.
  public static func join(
    from name: String, of process: Int32, application: IPAddress
  ) throws(SystemError) -> PrivateNetwork {
    let number = given.add(1, ordering: .relaxed).newValue
    let address = IPAddress.v4(first + number % (last - first))
    guard at(address) == nil else { throw SystemError("name another private network", code: EADDRINUSE) }
    let network = try PrivateNetwork(from: name, of: process, application: application, at: address)
    known.withLock { $0[address] = network }
    count.add(1, ordering: .relaxed)
    return network
  }

  /// Forgets a network whose application is gone.
  public static func leave(_ network: PrivateNetwork) {
    // A process that is replaced loses its registrations, and still has calls for their applications.
    guard !DescriptorStore.shared.isFrozen else { return }
    let isKnown = known.withLock { $0.removeValue(forKey: network.address) != nil }
    if isKnown { count.subtract(1, ordering: .relaxed) }
  }

  /// 127.115.0.1 to 127.115.255.254
  private static let first: UInt32 = 0x7F73_0001
  private static let last: UInt32 = 0x7F73_FFFF
}

extension SocketAddress {
  public var isInPrivateNetwork: Bool { ip.flatMap(PrivateNetworks.at) != nil }
}
