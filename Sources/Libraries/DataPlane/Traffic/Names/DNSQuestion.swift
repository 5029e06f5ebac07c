import Primitives

/// A standard query with one question, and the responses to it (RFC 1035, 4; RFC 6891).
public struct DNSQuestion: Hashable, Sendable {
  static let headerBytes = 12

  /// In lower case, its labels joined by dots. `?` stands for a byte that no host name has, such as a dot inside a label.
  public let name: String
  public let kind: DNSRecord.Kind
  /// Bytes of a response that the client takes by UDP.
  public let replyBytesMax: Int
  private let hasOPT: Bool
  /// Header and question as they were sent: the response repeats them, letter case included.
  private let asked: [UInt8]

  /// Returns nil unless the message is a standard query, for example for an UPDATE or a query of class CHAOS.
  public init?(_ message: [UInt8]) {
    // The header has six 16-bit words: the ID, the flags, and the counts of questions, answers, authority and additional
    // records. A standard query has opcode 0, one question and no answer.
    guard Self.isRequest(message), message[2] & 0x78 == 0 else { return nil }
    func word(_ at: Int) -> UInt16 { UInt16(message[at]) << 8 | UInt16(message[at + 1]) }
    guard word(4) == 1, word(6) == 0 else { return nil }
    let dot = UInt8(ascii: ".")
    var name: [UInt8] = []
    var at = Self.headerBytes
    while true {
      guard at < message.count else { return nil }
      let length = Int(message[at])
      at += 1
      if length == 0 { break }
      // A length above 63 marks a compression pointer, which is invalid in a message's first name.
      guard length <= 63, at + length <= message.count, name.count + length < 255 else { return nil }
      if !name.isEmpty { name.append(dot) }
      for byte in message[at..<(at + length)] {
        name.append(byte == dot || byte <= ASCII.space || byte >= ASCII.delete ? UInt8(ascii: "?") : ASCII.lowercased(byte))
      }
      at += length
    }
    // The type and the class follow the name. Class 1 is the Internet.
    guard at + 4 <= message.count, word(at + 2) == 1 else { return nil }
    self.name = String(decoding: name, as: UTF8.self)
    kind = DNSRecord.Kind(word(at))
    asked = Array(message[..<(at + 4)])
    at += 4
    // The EDNS OPT record, which gives the maximum response size, has the root name and comes first if present.
    hasOPT =
      word(8) == 0 && word(10) > 0 && at + 11 <= message.count && message[at] == 0 && word(at + 1) == DNSRecord.Kind.opt.number
    replyBytesMax = hasOPT ? min(max(512, Int(word(at + 3))), NameLimits.replyBytesMax) : 512
  }

  public static func isRequest(_ message: [UInt8]) -> Bool { message.count >= headerBytes && message[2] & 0x80 == 0 }

  /// Whether a message is a response with the ID of a request. The client compares the rest.
  public static func isResponse(_ message: [UInt8], to request: [UInt8]) -> Bool {
    message.count >= headerBytes && message[2] & 0x80 != 0 && message.starts(with: request.prefix(2))
  }

  /// Whether a resolver asks its next server after this response: SERVFAIL, NOTIMP or REFUSED.
  public static func declines(_ response: [UInt8]) -> Bool { [2, 4, 5].contains(response[3] & 15) }

  /// The same question for another name.
  public func query(for other: String, _ otherKind: DNSRecord.Kind? = nil) -> [UInt8] {
    let number = (otherKind ?? kind).number
    // The same ID and RD bit, one question, and one additional record for OPT.
    let header = [asked[0], asked[1], asked[2] & 1, 0, 0, 1, 0, 0, 0, 0, 0, 1]
    return header + DNSRecord.wire(other) + [UInt8(number >> 8), UInt8(number & 0xFF)] + Array(asked.suffix(2)) + Self.opt
  }

  // MARK: Responses

  public enum Code: UInt8, Sendable {
    case noError = 0
    case serverFailure = 2
    case nameError = 3
  }

  /// - Parameters:
  ///   - isDatagram: whether the response goes by UDP. Records that do not fit are left out, and the response is marked as truncated.
  ///   - isTruncated: whether `records` is already incomplete.
  public func reply(_ code: Code = .noError, _ records: [DNSRecord] = [], isDatagram: Bool, isTruncated: Bool = false)
    -> [UInt8]
  {
    let bytesMax = isDatagram ? replyBytesMax : Int(UInt16.max)
    let room = hasOPT ? bytesMax - Self.opt.count : bytesMax
    var reply = asked
    var count: UInt16 = 0
    for record in records {
      let wire = record.wire
      guard reply.count + wire.count <= room else { break }
      reply += wire
      count += 1
    }
    let hasAuthority = records.isEmpty && code != .serverFailure
    if hasAuthority { reply += Self.authority }
    if hasOPT { reply += Self.opt }
    let authorityCount: UInt16 = hasAuthority ? 1 : 0
    let additionalCount: UInt16 = hasOPT ? 1 : 0
    let counts = [1, count, authorityCount, additionalCount].flatMap(DNSRecord.wire)
    let header = Self.flags(of: asked, code, isTruncated: isTruncated || count < records.count) + counts
    reply.replaceSubrange(..<Self.headerBytes, with: header)
    return reply
  }

  /// SERVFAIL for any request.
  public static func failure(of request: [UInt8]) -> [UInt8] {
    DNSQuestion(request)?.reply(.serverFailure, isDatagram: true)
      ?? flags(of: request, .serverFailure, isTruncated: false) + [UInt8](repeating: 0, count: 8)
  }

  /// The ID and flags of an authoritative response, which echo the request's opcode and RD bit.
  private static func flags(of request: [UInt8], _ code: Code, isTruncated: Bool) -> [UInt8] {
    [request[0], request[1], 0x84 | request[2] & 0x79 | (isTruncated ? 2 : 0), 0x80 | code.rawValue]
  }

  private static let opt: [UInt8] =
    [0] + [DNSRecord.Kind.opt.number, UInt16(NameLimits.replyBytesMax), 0, 0, 0].flatMap(DNSRecord.wire)

  /// The SOA record that sets the negative-caching TTL (RFC 2308, 3).
  private static let authority: [UInt8] = {
    // Serial, refresh, retry, expire and minimum TTL, each widened to 32 bits below.
    let times: [UInt16] = [1, 3600, 600, 43_200, UInt16(NameLimits.unknownSeconds)]
    let data = DNSRecord.questionName + DNSRecord.questionName + times.flatMap { [0, 0] + DNSRecord.wire($0) }
    return DNSRecord(.soa, seconds: NameLimits.unknownSeconds, data: data).wire
  }()
}
