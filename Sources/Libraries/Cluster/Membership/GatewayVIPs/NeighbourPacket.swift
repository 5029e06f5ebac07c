/// An ARP (RFC 826, 5227) or neighbour discovery (RFC 4861, 4862) packet about one address, without the Ethernet header.
public struct NeighbourPacket: Hashable, Sendable {
  public enum Kind: Hashable, Sendable {
    /// Asks whether anybody has the address, and changes no neighbour's cache.
    case probe
    /// The sender has the address. When we send this, it is announced to the whole link.
    case claim
  }

  public let kind: Kind
  /// 4 or 16 bytes.
  public let address: [UInt8]

  public init(_ kind: Kind, of address: [UInt8]) {
    self.kind = kind
    self.address = address
  }

  /// The fixed start of an ARP packet: hardware type Ethernet, protocol type IPv4, and their address lengths.
  private static let arpHeader: [UInt8] = [0, 1, 8, 0, 6, 4]
  private static let icmp: UInt8 = 58
  private static let solicitation: UInt8 = 135
  private static let advertisement: UInt8 = 136
  /// The Override flag of a neighbour advertisement, without which neighbours keep their cached MAC address.
  private static let overrideFlag: UInt8 = 0x20

  /// Nil for a packet that is malformed, or says nothing of who has an address.
  public init?(arp bytes: [UInt8]) {
    guard bytes.count >= 28, bytes.starts(with: Self.arpHeader) else { return nil }
    let isRequest: Bool = bytes[6] == 0 && bytes[7] == 1
    let isReply: Bool = bytes[6] == 0 && bytes[7] == 2
    guard isRequest || isReply else { return nil }
    let senderAddress: ArraySlice<UInt8> = bytes[14..<18]
    let targetAddress: ArraySlice<UInt8> = bytes[24..<28]
    if senderAddress.contains(where: { $0 != 0 }) {
      self.init(.claim, of: Array(senderAddress))
    } else if isRequest {
      self.init(.probe, of: Array(targetAddress))
    } else {
      return nil
    }
  }

  /// Parses an IPv6 neighbour discovery packet. A hop limit below 255 is invalid, as the packet has crossed a router.
  ///
  /// The IPv6 header has the payload's length at offset 4, the next header at 6, the hop limit at 7, the source at 8 and the
  /// destination at 24. The ICMPv6 message has its type at offset 40, its code at 41 and the target address at 48.
  public init?(ipv6 bytes: [UInt8]) {
    guard bytes.count >= 64, bytes[0] >> 4 == 6, bytes[6] == Self.icmp, bytes[7] == 255, bytes[41] == 0 else { return nil }
    let end = 40 + (Int(bytes[4]) << 8 | Int(bytes[5]))
    guard (64...bytes.count).contains(end), Self.checksum(ends: bytes[8..<40], bytes[40..<end]) == 0 else { return nil }
    switch bytes[40] {
    case Self.advertisement: self.init(.claim, of: Array(bytes[48..<64]))
    case Self.solicitation where bytes[8..<24].allSatisfy({ $0 == 0 }): self.init(.probe, of: Array(bytes[48..<64]))
    default: return nil
    }
  }

  /// The Ethernet address to send it to.
  public var destination: [UInt8] { address.count == 4 ? [UInt8](repeating: 0xFF, count: 6) : [0x33, 0x33] + group.suffix(4) }

  /// The IPv6 multicast group: all nodes, or the address's solicited-node group.
  private var group: [UInt8] {
    let tail: [UInt8] = kind == .claim ? [0, 0, 0, 0, 1] : [1, 0xFF] + address.suffix(3)
    return [0xFF, 2] + [UInt8](repeating: 0, count: 9) + tail
  }

  /// Encodes the packet: an ARP request for IPv4, and a neighbour advertisement or solicitation for IPv6.
  ///
  /// - Parameter hardware: the sender's Ethernet address.
  public func bytes(from hardware: [UInt8]) -> [UInt8] {
    let source: [UInt8] = kind == .claim ? address : address.map { _ in 0 }
    if address.count == 4 { return Array([Self.arpHeader, [0, 1], hardware, source, [0, 0, 0, 0, 0, 0], address].joined()) }
    var message: [UInt8] = [kind == .claim ? Self.advertisement : Self.solicitation, 0, 0, 0]
    message += [kind == .claim ? Self.overrideFlag : 0, 0, 0, 0] + address
    let linkLayerAddressOption: [UInt8] = [2, 1]
    if kind == .claim { message += linkLayerAddressOption + hardware }
    let ends: [UInt8] = source + group
    let sum = Self.checksum(ends: ends[...], message[...])
    message[2] = UInt8(sum >> 8)
    message[3] = UInt8(sum & 0xFF)
    let header: [UInt8] = [0x60, 0, 0, 0, 0, UInt8(message.count), Self.icmp, 255]
    return header + ends + message
  }

  /// The ICMPv6 checksum (RFC 4443 2.3). `ends` holds the source address and the destination address.
  private static func checksum(ends: ArraySlice<UInt8>, _ message: ArraySlice<UInt8>) -> UInt16 {
    var sum = message.count + Int(icmp)
    for part in [ends, message] {
      for (offset, byte) in part.enumerated() { sum += offset % 2 == 0 ? Int(byte) << 8 : Int(byte) }
    }
    while sum > 0xFFFF { sum = sum >> 16 + sum & 0xFFFF }
    return ~UInt16(sum)
  }
}
