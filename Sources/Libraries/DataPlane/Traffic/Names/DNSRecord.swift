import Primitives

/// A resource record of the class IN (RFC 1035, 3.2).
public struct DNSRecord: Hashable, Sendable {
  public struct Kind: Hashable, Sendable {
    public let number: UInt16
    public init(_ number: UInt16) { self.number = number }

    public static let a = Kind(1), ns = Kind(2), cname = Kind(5), soa = Kind(6), ptr = Kind(12), mx = Kind(15), txt = Kind(16)
    public static let aaaa = Kind(28), srv = Kind(33), opt = Kind(41), svcb = Kind(64), https = Kind(65)
    public static let ixfr = Kind(251), axfr = Kind(252), any = Kind(255)

    /// Whether a response of this type can give the client an address to connect to.
    var leadsToAddresses: Bool { [.a, .aaaa, .svcb, .https, .any].contains(self) }
  }

  /// nil: the name that was asked for.
  public var owner: String?
  public let kind: Kind
  public let seconds: UInt32
  /// As on the wire, without compression.
  public let data: [UInt8]

  public init(_ kind: Kind, seconds: UInt32, data: [UInt8]) {
    self.kind = kind
    self.seconds = seconds
    self.data = data
  }

  /// - Parameter address: of 4 or 16 bytes.
  public init(address: [UInt8], seconds: UInt32) { self.init(address.count == 4 ? .a : .aaaa, seconds: seconds, data: address) }

  public init(_ kind: Kind, name: String, seconds: UInt32) { self.init(kind, seconds: seconds, data: Self.wire(name)) }

  /// Creates an SRV record. All targets have the same priority and weight.
  public init(serviceAt target: String, port: UInt16, seconds: UInt32) {
    self.init(.srv, seconds: seconds, data: Self.wire(0) + Self.wire(100) + Self.wire(port) + Self.wire(target))
  }

  var wire: [UInt8] {
    var bytes = owner.map(Self.wire) ?? Self.questionName
    for word in [kind.number, 1, UInt16(seconds >> 16), UInt16(truncatingIfNeeded: seconds), UInt16(clamping: data.count)] {
      bytes += Self.wire(word)
    }
    return bytes + data
  }

  /// A pointer to the first name of a message.
  static let questionName: [UInt8] = [0xC0, 0x0C]

  static func wire(_ word: UInt16) -> [UInt8] { [UInt8(word >> 8), UInt8(truncatingIfNeeded: word)] }

  static func wire(_ name: String) -> [UInt8] {
    let labels = name.utf8.split(separator: UInt8(ascii: ".")).map { $0.prefix(DNSLabel.bytesMax) }
    return labels.flatMap { [UInt8($0.count)] + $0 } + [0]
  }
}
