import CLinux
import Glibc

/// Asks the kernel which user owns one TCP socket of this host (sock_diag(7)). A lookup is two system calls and allocates nothing.
/// Without `tcp_diag` it reads the lists in /proc/net, which is far slower. For one thread.
public final class SocketOwners {
  private var descriptor: Int32 = -1
  private var sequence: UInt32 = 0
  private let readsLists: Bool
  private let message = UnsafeMutableRawBufferPointer.allocate(byteCount: Response.bytes, alignment: 8)

  // From linux/netlink.h, linux/sock_diag.h and linux/inet_diag.h.
  private static let byFamily: UInt16 = 20
  private static let isRequest: UInt16 = 1
  private static let loopbackInterface: UInt32 = 1

  /// Offsets in `nlmsghdr`.
  private enum Header {
    static let length = 0
    static let type = 4
    static let flags = 6
    static let sequence = 8
  }

  /// Offsets of `inet_diag_req_v2` behind the header.
  private enum Request {
    static let family = 16
    static let transport = 17
    static let ports = 24
    static let source = 28
    static let destination = 44
    static let interface = 60
    static let cookie = 64
    static let bytes = 72
  }

  /// Offsets of `inet_diag_msg` behind the header. The attributes that follow it are not read.
  private enum Response {
    static let state = 17
    static let user = 80
    static let inode = 84
    static let bytes = 88
  }

  public convenience init() { self.init(readsLists: !Self.areTold) }

  init(readsLists: Bool) { self.readsLists = readsLists }

  deinit {
    if descriptor >= 0 { close(descriptor) }
    message.deallocate()
  }

  /// Returns the user who owns the client's socket. Nil if the client is remote or has closed.
  public func owner(ofClient peer: SocketAddress, connectedTo local: SocketAddress) -> uid_t? {
    if readsLists { return KernelSocket.connection(from: peer, to: local)?.owner }
    // If the connection does not exist, the kernel may return a listener on the client's port instead.
    guard find(peer, connectedTo: local), !isListening else { return nil }
    // A socket that its process has closed has no inode, and may be shown as root's.
    let user = word(at: Response.user)
    return user != 0 || word(at: Response.inode) != 0 ? user : nil
  }

  /// Returns the user whose listener would get a connection to the address, provided that the address is this host's. It may miss
  /// a listener that is bound to a device, which `ListenerTable` finds.
  public func owner(ofListenerAt address: SocketAddress) -> uid_t? {
    guard let ip = address.ip?.dialled, let port = address.port else { return nil }
    if readsLists { return KernelSocket.listener(at: ip, port: port)?.owner }
    // No connection has the remote port 0, so the kernel looks for a listener as it would for a new client.
    return find(.ip(ip, port: port), connectedTo: .ip(ip, port: 0)) && isListening ? word(at: Response.user) : nil
  }

  /// Whether the kernel has a socket for these two ends. `message` then describes it.
  private func find(_ near: SocketAddress, connectedTo far: SocketAddress) -> Bool {
    guard case .ip(let source, let sourcePort) = near, case .ip(let destination, let destinationPort) = far else {
      return false
    }
    if descriptor < 0 { descriptor = SocketDump.openSocket() }
    sequence &+= 1
    message.initializeMemory(as: UInt8.self, repeating: 0)
    put(UInt32(Request.bytes), at: Header.length)
    put(Self.byFamily, at: Header.type)
    put(Self.isRequest, at: Header.flags)
    put(sequence, at: Header.sequence)
    put(UInt8(near.family), at: Request.family)
    put(UInt8(IPPROTO_TCP), at: Request.transport)
    put(sourcePort.bigEndian, at: Request.ports)
    put(destinationPort.bigEndian, at: Request.ports + 2)
    put(address: source, at: Request.source)
    put(address: destination, at: Request.destination)
    put(Self.loopbackInterface, at: Request.interface)
    put(UInt64.max, at: Request.cookie)
    guard cl_send(descriptor, message.baseAddress, Request.bytes) == Request.bytes else { return false }
    // The kernel replies synchronously during `send`, so the response is ready to read.
    while case .bytes(let count) = Socket.read(descriptor, into: message) {
      guard word(at: Header.sequence) == sequence else { continue }
      return count == Response.bytes && message.load(fromByteOffset: Header.type, as: UInt16.self) == Self.byFamily
    }
    return false
  }

  private var isListening: Bool { message[Response.state] == KernelSocket.State.listening.rawValue }

  private func word(at offset: Int) -> UInt32 { message.load(fromByteOffset: offset, as: UInt32.self) }

  private func put<Value: BitwiseCopyable>(_ value: Value, at offset: Int) {
    message.storeBytes(of: value, toByteOffset: offset, as: Value.self)
  }

  private func put(address: IPAddress, at offset: Int) {
    switch address {
    case .v4(let bits): put(bits.bigEndian, at: offset)
    case .v6(let high, let low):
      put(high.bigEndian, at: offset)
      put(low.bigEndian, at: offset + 8)
    }
  }

  /// Whether the kernel answers by sock_diag. It is asked once, since each failed question makes it try to load the module.
  public static let areTold: Bool = ListenerTable.ofThisHost.entries(port: 1) != nil
}
