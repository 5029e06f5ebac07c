import Glibc

/// Asks the kernel's connection tracking where a redirected datagram was meant to go: `SO_ORIGINAL_DST` knows only TCP. It needs
/// CAP_NET_ADMIN. For one thread.
public final class ConntrackTable {
  private var descriptor: Int32 = -1
  private var sequence: UInt32 = 0

  // From linux/netlink.h and linux/netfilter/nfnetlink_conntrack.h.
  private static let netfilter: Int32 = 12
  private static let (entry, get): (UInt16, UInt16) = (0x100, 0x101)
  private static let (originalTuple, replyTuple): (UInt16, UInt16) = (1, 2)
  private static let (addresses, ports): (UInt16, UInt16) = (1, 2)
  private static let (protocolNumber, sourcePort, destinationPort): (UInt16, UInt16, UInt16) = (1, 2, 3)
  private static let nested: UInt16 = 0x8000
  /// `nlmsghdr` and `nfgenmsg`
  private static let headerBytes = 20

  public init() {}

  deinit { if descriptor >= 0 { close(descriptor) } }

  /// - Parameter receiver: the socket at which the datagram has arrived.
  public func originalDestination(ofDatagramFrom sender: SocketAddress, to receiver: SocketAddress) -> SocketAddress? {
    guard let from = receiver.ip, let fromPort = receiver.port, let to = sender.ip, let toPort = sender.port else { return nil }
    let (source, destination): (UInt16, UInt16) = from.isV6 ? (3, 4) : (1, 2)
    let addresses = Self.attribute(source, from.bytes) + Self.attribute(destination, to.bytes)
    var ports = Self.attribute(Self.protocolNumber, [UInt8(IPPROTO_UDP)])
    ports += Self.attribute(Self.sourcePort, Self.bytes(fromPort.bigEndian))
    ports += Self.attribute(Self.destinationPort, Self.bytes(toPort.bigEndian))
    let tuple = Self.attribute(Self.addresses | Self.nested, addresses) + Self.attribute(Self.ports | Self.nested, ports)
    guard let found = ask(Self.attribute(Self.replyTuple | Self.nested, tuple), family: receiver.family),
      let bytes = Self.value(at: [Self.originalTuple, Self.addresses, destination], in: found),
      let address = IPAddress(bytes: Array(bytes)),
      let port = Self.value(at: [Self.originalTuple, Self.ports, Self.destinationPort], in: found), port.count == 2
    else { return nil }
    return .ip(address, port: port.reduce(0) { $0 << 8 | UInt16($1) })
  }

  /// The attributes of the entry. The kernel has responded when `send` returns.
  private func ask(_ attributes: [UInt8], family: Int32) -> ArraySlice<UInt8>? {
    if descriptor < 0 {
      let type = Int32(SOCK_RAW.rawValue) | Int32(SOCK_NONBLOCK.rawValue) | Int32(SOCK_CLOEXEC.rawValue)
      descriptor = socket(AF_NETLINK, type, Self.netfilter)
    }
    sequence &+= 1
    let isRequest: UInt16 = 1
    var request = Self.bytes(UInt32(Self.headerBytes + attributes.count)) + Self.bytes(Self.get) + Self.bytes(isRequest)
    request += Self.bytes(sequence) + [0, 0, 0, 0, UInt8(family), 0, 0, 0] + attributes
    guard send(descriptor, request, request.count, 0) == request.count else { return nil }
    var response = [UInt8](repeating: 0, count: 1024)
    while true {
      let count = recv(descriptor, &response, response.count, 0)
      guard count >= Self.headerBytes else { return nil }
      guard response[8..<12].elementsEqual(Self.bytes(sequence)) else { continue }
      return Self.word(response[4...]) == Self.entry ? response[Self.headerBytes..<count] : nil
    }
  }

  private static func attribute(_ type: UInt16, _ value: [UInt8]) -> [UInt8] {
    bytes(UInt16(4 + value.count)) + bytes(type) + value + [UInt8](repeating: 0, count: -value.count & 3)
  }

  private static func value(at path: ArraySlice<UInt16>, in attributes: ArraySlice<UInt8>) -> ArraySlice<UInt8>? {
    guard let type = path.first else { return attributes }
    var rest = attributes
    while rest.count >= 4 {
      let length = Int(word(rest))
      guard (4...rest.count).contains(length) else { return nil }
      if word(rest.dropFirst(2)) & ~nested == type { return value(at: path.dropFirst(), in: rest.prefix(length).dropFirst(4)) }
      rest = rest.dropFirst((length + 3) & ~3)
    }
    return nil
  }

  private static func bytes(_ number: some FixedWidthInteger) -> [UInt8] { withUnsafeBytes(of: number) { Array($0) } }
  private static func word(_ bytes: ArraySlice<UInt8>) -> UInt16 { bytes.withUnsafeBytes { $0.loadUnaligned(as: UInt16.self) } }
}
