/// The parts of a name server's response that can be appended after a CNAME of the mesh.
public struct DNSResponse: Sendable {
  public let code: DNSQuestion.Code
  public let isTruncated: Bool
  /// The answers of the type that was asked for, whatever aliases led to them.
  public private(set) var records: [DNSRecord] = []

  /// For record types whose data contains a compressible name, the name's offset in the data (RFC 3597, 4).
  private static let namePlaces: [DNSRecord.Kind: Int] = [.ns: 0, .ptr: 0, .mx: 2, .srv: 6]

  public init?(_ message: [UInt8], to kind: DNSRecord.Kind) {
    guard message.count >= DNSQuestion.headerBytes else { return nil }
    func word(_ at: Int) -> UInt16 { UInt16(message[at]) << 8 | UInt16(message[at + 1]) }
    code = DNSQuestion.Code(rawValue: message[3] & 15) ?? .serverFailure
    isTruncated = message[2] & 2 != 0
    if isTruncated { return }
    var at = DNSQuestion.headerBytes
    for _ in 0..<word(4) {
      guard let name = Self.name(in: message, at: at) else { return nil }
      at = name.end + 4
    }
    for _ in 0..<word(6) {
      guard let start = Self.name(in: message, at: at)?.end, start + 10 <= message.count else { return nil }
      at = start + 10 + Int(word(start + 8))
      guard at <= message.count else { return nil }
      guard word(start) == kind.number, kind != .soa else { continue }
      var data = Array(message[(start + 10)..<at])
      if let place = Self.namePlaces[kind] {
        guard let name = Self.name(in: message, at: start + 10 + place), name.end == at else { return nil }
        data = data[..<place] + name.wire
      }
      records.append(DNSRecord(kind, seconds: UInt32(word(start + 4)) << 16 | UInt32(word(start + 6)), data: data))
    }
  }

  /// Decompresses a name, and returns it with the offset just after it in the message.
  private static func name(in message: [UInt8], at start: Int) -> (wire: [UInt8], end: Int)? {
    var wire: [UInt8] = []
    var at = start
    var end: Int?
    // Bound the number of labels and pointers followed, so that a pointer loop terminates.
    for _ in 0..<256 {
      guard at < message.count, wire.count < 255 else { return nil }
      let length = Int(message[at])
      if length == 0 { return (wire + [0], end ?? at + 1) }
      if length >= 0xC0, at + 1 < message.count {
        end = end ?? at + 2
        at = (length & 0x3F) << 8 | Int(message[at + 1])
      } else {
        guard length <= 63, at + length < message.count else { return nil }
        wire += message[at...(at + length)]
        at += length + 1
      }
    }
    return nil
  }
}
