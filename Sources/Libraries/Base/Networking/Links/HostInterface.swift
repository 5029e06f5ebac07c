import Primitives

/// A network interface of this host, as rtnetlink(7) lists it.
public struct HostInterface: Hashable, Sendable {
  public struct Address: Hashable, Sendable {
    public let block: AddressBlock
    /// Whether this is a deprecated single-host address with a limited lifetime, as `RouteSocket.add` creates.
    public let isTransient: Bool
  }

  public let index: UInt32
  public let name: String
  /// The index of a veth's peer, or of the interface that this one is stacked on, in that one's namespace; 0 without either.
  public let link: UInt32
  /// Empty unless it is an Ethernet interface that speaks ARP.
  public let hardware: [UInt8]
  /// Whether the interface is up and has a carrier.
  public let isRunning: Bool
  public var addresses: [Address] = []

  // From linux/rtnetlink.h, if_link.h, if_addr.h, if.h and if_arp.h.
  static let newLink: UInt16 = 16
  static let newAddress: UInt16 = 20
  static let peerAttribute: UInt16 = 1
  static let localAttribute: UInt16 = 2
  static let lifeAttribute: UInt16 = 6
  static let flagsAttribute: UInt16 = 8
  private static let hardwareAttribute: UInt16 = 1
  private static let nameAttribute: UInt16 = 3
  private static let linkAttribute: UInt16 = 5
  private static let upWithCarrier: UInt32 = 0x1_0001
  private static let withoutARP: UInt32 = 0x80
  private static let ethernet: UInt16 = 1

  /// Parses the interfaces from a netlink link dump followed by an address dump, skipping malformed messages.
  public static func all(in dump: [UInt8]) -> [HostInterface] {
    var interfaces: [UInt32: HostInterface] = [:]
    for (type, _, body) in Netlink.messages(in: dump[...]) {
      if type == newLink, let interface = HostInterface(link: body) {
        interfaces[interface.index] = interface
      } else if type == newAddress, let address = address(body) {
        let interfaceIndex = Netlink.long(body.dropFirst(4))
        interfaces[interfaceIndex]?.addresses.append(address)
      }
    }
    return interfaces.values.sorted { $0.index < $1.index }
  }

  /// Reads an `ifinfomsg`: the hardware type is at offset 2, the index at 4, the flags at 8, and the attributes begin at 16.
  private init?(link body: ArraySlice<UInt8>) {
    guard body.count >= 16, let text = Netlink.value(at: [Self.nameAttribute], in: body.dropFirst(16)) else { return nil }
    let flags = Netlink.long(body.dropFirst(8))
    let bytes = Netlink.value(at: [Self.hardwareAttribute], in: body.dropFirst(16)) ?? []
    let speaksARP = Netlink.word(body.dropFirst(2)) == Self.ethernet && flags & Self.withoutARP == 0 && bytes.count == 6
    index = Netlink.long(body.dropFirst(4))
    name = String(decoding: text.prefix { $0 != 0 }, as: UTF8.self)
    link =
      Netlink.value(at: [Self.linkAttribute], in: body.dropFirst(16)).flatMap { $0.count == 4 ? Netlink.long($0) : nil } ?? 0
    hardware = speaksARP ? Array(bytes) : []
    isRunning = flags & Self.upWithCarrier == Self.upWithCarrier
  }

  /// Reads an `ifaddrmsg`: the prefix length is at offset 1, and the attributes begin at 8.
  private static func address(_ body: ArraySlice<UInt8>) -> Address? {
    let attributes = body.dropFirst(8)
    guard let bytes = Netlink.value(at: [localAttribute], in: attributes) ?? Netlink.value(at: [peerAttribute], in: attributes),
      let text = AddressForm.text(of: Array(bytes)), let block = AddressBlock("\(text)/\(body[body.startIndex + 1])")
    else { return nil }
    let life = Netlink.value(at: [lifeAttribute], in: attributes) ?? []
    // The attribute holds the preferred lifetime, where 0 means deprecated, and the valid one, where `.max` means for ever.
    let isDeprecatedAndExpires = life.count >= 8 && Netlink.long(life) == 0 && Netlink.long(life.dropFirst(4)) != .max
    return Address(block: block, isTransient: isDeprecatedAndExpires && block.bits == bytes.count * 8)
  }
}
