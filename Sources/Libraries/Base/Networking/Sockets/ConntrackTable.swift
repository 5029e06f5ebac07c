import CLinux
import Glibc

/// Asks the kernel's connection tracking where a redirected datagram was meant to go: `SO_ORIGINAL_DST` knows only TCP. It needs
/// CAP_NET_ADMIN. For one thread.
public final class ConntrackTable {
  private var descriptor: Int32 = -1
  private var sequence: UInt32 = 0

  // From linux/netlink.h and linux/netfilter/nfnetlink_conntrack.h.
  private static let netfilter: Int32 = 12
  private static let entry: UInt16 = 0x100
  private static let get: UInt16 = 0x101
  private static let originalTuple: UInt16 = 1
  private static let replyTuple: UInt16 = 2
  private static let addresses: UInt16 = 1
  private static let ports: UInt16 = 2
  private static let protocolNumber: UInt16 = 1
  private static let sourcePort: UInt16 = 2
  private static let destinationPort: UInt16 = 3
  /// `nlmsghdr` and `nfgenmsg`
  private static let headerBytes = 20

  public init() {}

  /// - Parameter descriptor: a netlink socket of another network namespace.
  init(adopting descriptor: Int32) { self.descriptor = descriptor }

  deinit { if descriptor >= 0 { close(descriptor) } }

  /// - Parameter receiver: the socket at which the datagram has arrived.
  public func originalDestination(ofDatagramFrom sender: SocketAddress, to receiver: SocketAddress) -> SocketAddress? {
    // Look the flow up by its reply direction, from the receiver to the sender. Its original direction then has the answer.
    guard let from = receiver.ip, let fromPort = receiver.port, let to = sender.ip, let toPort = sender.port else { return nil }
    // The attribute types of the two addresses: `CTA_IP_V6_SRC` and `CTA_IP_V6_DST`, or those for IPv4.
    let (source, destination): (UInt16, UInt16) = from.isV6 ? (3, 4) : (1, 2)
    let addresses = Netlink.attribute(source, from.bytes) + Netlink.attribute(destination, to.bytes)
    var ports = Netlink.attribute(Self.protocolNumber, [UInt8(IPPROTO_UDP)])
    ports += Netlink.attribute(Self.sourcePort, Netlink.bytes(fromPort.bigEndian))
    ports += Netlink.attribute(Self.destinationPort, Netlink.bytes(toPort.bigEndian))
    let tuple =
      Netlink.attribute(Self.addresses | Netlink.nested, addresses) + Netlink.attribute(Self.ports | Netlink.nested, ports)
    guard let found = ask(Netlink.attribute(Self.replyTuple | Netlink.nested, tuple), family: receiver.family),
      let bytes = Netlink.value(at: [Self.originalTuple, Self.addresses, destination], in: found),
      let address = IPAddress(bytes: Array(bytes)),
      let port = Netlink.value(at: [Self.originalTuple, Self.ports, Self.destinationPort], in: found), port.count == 2
    else { return nil }
    return .ip(address, port: port.reduce(0) { $0 << 8 | UInt16($1) })
  }

  /// Queries conntrack and returns the entry's attributes. The kernel replies synchronously, during `send`.
  private func ask(_ attributes: [UInt8], family: Int32) -> ArraySlice<UInt8>? {
    if descriptor < 0 { descriptor = Netlink.openSocket(protocol: Self.netfilter) }
    sequence &+= 1
    let isRequest: UInt16 = 1
    var request =
      Netlink.bytes(UInt32(Self.headerBytes + attributes.count)) + Netlink.bytes(Self.get) + Netlink.bytes(isRequest)
    request += Netlink.bytes(sequence) + [0, 0, 0, 0, UInt8(family), 0, 0, 0] + attributes
    guard send(descriptor, request, request.count, 0) == request.count else { return nil }
    var response = [UInt8](repeating: 0, count: 1024)
    while true {
      let count = recv(descriptor, &response, response.count, 0)
      guard count >= Self.headerBytes else { return nil }
      guard response[8..<12].elementsEqual(Netlink.bytes(sequence)) else { continue }
      return Netlink.word(response[4...]) == Self.entry ? response[Self.headerBytes..<count] : nil
    }
  }
}
