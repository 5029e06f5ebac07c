import CLinux
import Glibc

/// Sends and receives ARP, or IPv6's neighbour discovery, on one interface (packet(7)). It needs CAP_NET_RAW. For one thread.
public final class NeighbourSocket {
  public let descriptor: Int32
  private let interface: UInt32
  private let etherType: UInt16

  // From linux/if_packet.h, if_ether.h and asm-generic/socket.h.
  private static let packetLevel: Int32 = 263
  private static let addMembership: Int32 = 1
  private static let attachFilter: Int32 = 26
  private static let arp: UInt16 = 0x0806
  private static let ipv6: UInt16 = 0x86DD
  private static let forOtherHost: UInt8 = 3
  /// The size limit for a received packet. Neighbour solicitations and advertisements are far shorter.
  private static let packetBytesMax: Int = 512

  /// Classic BPF that passes ICMPv6 of the types 135 and 136 only: the socket would get a copy of all IPv6 traffic.
  private static let discoveryFilter: [(code: UInt16, ifTrue: UInt8, ifFalse: UInt8, value: UInt32)] = [
    (0x30, 0, 0, 6),  // Load the IPv6 header's next-header byte.
    (0x15, 0, 4, 58),  // Unless it is ICMPv6, drop.
    (0x30, 0, 0, 40),  // Load the ICMPv6 type.
    (0x15, 1, 0, 135),  // If it is a neighbour solicitation, pass.
    (0x15, 0, 1, 136),  // Unless it is a neighbour advertisement, drop.
    (0x06, 0, 0, UInt32(packetBytesMax)),  // Pass.
    (0x06, 0, 0, 0),  // Drop.
  ]

  public init(interface: UInt32, isV6: Bool) throws(SystemError) {
    self.interface = interface
    etherType = isV6 ? Self.ipv6 : Self.arp
    // Use protocol 0, so that the socket receives no unfiltered packets before it is bound.
    descriptor = socket(AF_PACKET, Int32(SOCK_DGRAM.rawValue | SOCK_NONBLOCK.rawValue | SOCK_CLOEXEC.rawValue), 0)
    if descriptor < 0 { throw .last("open a packet socket") }
    if isV6 {
      let result = Self.discoveryFilter.withUnsafeBytes { instructions in
        let program = (UInt16(Self.discoveryFilter.count), instructions.baseAddress)
        return withUnsafeBytes(of: program) {
          setsockopt(descriptor, SOL_SOCKET, Self.attachFilter, $0.baseAddress, socklen_t($0.count))
        }
      }
      if result < 0 { throw .last("filter a packet socket") }
    }
    if withAddress(of: [], { bind(descriptor, $0, $1) }) < 0 { throw .last("bind a packet socket") }
  }

  deinit { if descriptor >= 0 { close(descriptor) } }

  /// Lets the interface pass frames for an Ethernet multicast address, as long as the socket is open.
  public func join(_ group: [UInt8]) {
    // A `packet_mreq`: the interface, the type (0 is multicast), the address's length, and the address padded to eight bytes.
    let request = Netlink.bytes(interface) + Netlink.bytes(UInt16(0)) + Netlink.bytes(UInt16(6)) + group + [0, 0]
    _ = setsockopt(descriptor, Self.packetLevel, Self.addMembership, request, socklen_t(request.count))
  }

  public func send(_ packet: [UInt8], to hardware: [UInt8]) throws(SystemError) {
    if withAddress(of: hardware, { sendto(descriptor, packet, packet.count, 0, $0, $1) }) < 0 {
      throw .last("send to the link")
    }
  }

  /// The next packet with its sender's Ethernet address; nil when none waits. A packet of another VLAN or host is empty.
  public func receive() -> (packet: [UInt8], sender: [UInt8])? {
    var packet = [UInt8](repeating: 0, count: Self.packetBytesMax)
    var sender = [UInt8](repeating: 0, count: 20)
    var length = socklen_t(sender.count)
    let count = sender.withUnsafeMutableBytes { address in
      recvfrom(
        descriptor, &packet, Self.packetBytesMax, 0, address.baseAddress?.assumingMemoryBound(to: sockaddr.self), &length)
    }
    // The error of an interface that went down is reported once, before the packets that came later.
    guard count >= 0 else { return errno == ENETDOWN ? ([], []) : nil }
    // In a `sockaddr_ll`, the packet's type is at offset 10 and the hardware address at 12.
    let isForOtherHost = sender[10] == Self.forOtherHost
    return (isForOtherHost ? [] : Array(packet[..<count]), Array(sender[12..<18]))
  }

  /// Calls `body` with a `sockaddr_ll` for the hardware address.
  private func withAddress<Result>(of hardware: [UInt8], _ body: (UnsafePointer<sockaddr>?, socklen_t) -> Result) -> Result {
    var bytes = Netlink.bytes(UInt16(AF_PACKET)) + Netlink.bytes(etherType.bigEndian) + Netlink.bytes(interface)
    bytes += [0, 0, 0, UInt8(hardware.count)] + hardware
    bytes += [UInt8](repeating: 0, count: 20 - bytes.count)
    return bytes.withUnsafeBytes { body($0.baseAddress?.assumingMemoryBound(to: sockaddr.self), socklen_t($0.count)) }
  }
}
