/// One question of the domain name system, and the replies to it (RFC 1035, 4; RFC 6891).
public struct DNSQuestion: Hashable, Sendable {
  public enum Problem: Error { case notAQuestion, malformed, notImplemented }

  public static let a: UInt16 = 1
  public static let aaaa: UInt16 = 28
  private static let opt: UInt16 = 41
  private static let headerBytes = 12

  /// In lower case, its labels joined by dots.
  public let name: [UInt8]
  public let type: UInt16
  public let `class`: UInt16
  /// Bytes of a reply that a client takes by UDP.
  public let replyBytesMax: Int
  private let hasOPT: Bool
  /// Header and question as they were sent: the reply repeats them, letter case included.
  private let asked: [UInt8]

  public init(_ message: [UInt8]) throws(Problem) {
    guard message.count >= Self.headerBytes, message[2] & 0x80 == 0 else { throw .notAQuestion }
    guard message[2] & 0x78 == 0 else { throw .notImplemented }
    func word(_ at: Int) -> UInt16 { UInt16(message[at]) << 8 | UInt16(message[at + 1]) }
    guard word(4) == 1, word(6) == 0 else { throw .malformed }
    var name: [UInt8] = []
    var at = Self.headerBytes
    while true {
      guard at < message.count else { throw .malformed }
      let length = Int(message[at])
      at += 1
      if length == 0 { break }
      // Above 63 it would be a pointer, and there is nothing yet that it could point to.
      guard length <= 63, at + length <= message.count, name.count + length < 255 else { throw .malformed }
      if !name.isEmpty { name.append(0x2E) }
      for byte in message[at..<(at + length)] {
        // A dot inside a label is another name than the dots between them make.
        guard byte != 0x2E else { throw .malformed }
        name.append(byte >= 0x41 && byte <= 0x5A ? byte | 0x20 : byte)
      }
      at += length
    }
    guard at + 4 <= message.count else { throw .malformed }
    self.name = name
    type = word(at)
    self.class = word(at + 2)
    asked = Array(message[..<(at + 4)])
    at += 4
    // The record that says how long a reply may be has the root's name, and stands first where others write it at all.
    hasOPT = word(8) == 0 && word(10) > 0 && at + 11 <= message.count && message[at] == 0 && word(at + 1) == Self.opt
    replyBytesMax = hasOPT ? min(max(512, Int(word(at + 3))), NameLimits.replyBytesMax) : 512
  }

  // MARK: Replies

  public enum Code: UInt8, Sendable {
    case noError = 0
    case formatError = 1
    case serverFailure = 2
    case nameError = 3
    case notImplemented = 4
  }

  /// - Parameters:
  ///   - addresses: of 4 or 16 bytes; those of the other family than was asked for are left out.
  ///   - seconds: how long the reply is good for.
  ///   - isDatagram: what does not fit is left out, and the reply says so.
  public func reply(_ code: Code = .noError, addresses: [[UInt8]] = [], seconds: UInt32, isDatagram: Bool) -> [UInt8] {
    let wanted = `class` != 1 ? 0 : type == Self.a ? 4 : type == Self.aaaa ? 16 : 0
    var fitting = addresses.filter { $0.count == wanted }
    let room = (isDatagram ? replyBytesMax : Int(UInt16.max)) - asked.count - (hasOPT ? 11 : 0)
    let isCut = fitting.count * (12 + wanted) > room
    if isCut { fitting.removeLast(fitting.count - max(0, room / (12 + wanted))) }
    var reply = Self.header(of: asked, code, isCut: isCut)
    func add(_ value: UInt32, bytes: Int) {
      for index in (0..<bytes).reversed() { reply.append(UInt8(truncatingIfNeeded: value >> UInt32(8 * index))) }
    }
    let needsAuthority = fitting.isEmpty && code != .serverFailure
    Self.set(UInt16(fitting.count), at: 6, of: &reply)
    Self.set(needsAuthority ? 1 : 0, at: 8, of: &reply)
    Self.set(hasOPT ? 1 : 0, at: 10, of: &reply)
    reply += asked[Self.headerBytes...]
    for address in fitting {
      add(0xC00C, bytes: 2)
      add(UInt32(type), bytes: 2)
      add(1, bytes: 2)
      add(seconds, bytes: 4)
      add(UInt32(address.count), bytes: 2)
      reply += address
    }
    if needsAuthority {
      // How long there is nothing, stands in a record of the zone (RFC 2308, 3).
      add(0xC00C, bytes: 2)
      add(6, bytes: 2)
      add(1, bytes: 2)
      add(seconds, bytes: 4)
      add(24, bytes: 2)
      add(0xC00C, bytes: 2)
      add(0xC00C, bytes: 2)
      for value in [1, 3600, 600, 86_400, seconds] { add(value, bytes: 4) }
    }
    if hasOPT {
      add(0, bytes: 1)
      add(UInt32(Self.opt), bytes: 2)
      add(UInt32(NameLimits.replyBytesMax), bytes: 2)
      add(0, bytes: 6)
    }
    return reply
  }

  /// The reply to a message that is no question; nil to one that is not even that.
  public static func reply(to message: [UInt8], _ problem: Problem) -> [UInt8]? {
    guard problem != .notAQuestion, message.count >= headerBytes else { return nil }
    var reply = header(of: message, problem == .notImplemented ? .notImplemented : .formatError, isCut: false)
    for at in [4, 6, 8, 10] { set(0, at: at, of: &reply) }
    return reply
  }

  private static func header(of asked: [UInt8], _ code: Code, isCut: Bool) -> [UInt8] {
    var header = Array(asked[..<headerBytes])
    // A reply, with authority; whether recursion is wanted is repeated.
    header[2] = 0x84 | asked[2] & 0x79 | (isCut ? 2 : 0)
    header[3] = 0x80 | code.rawValue
    return header
  }

  private static func set(_ value: UInt16, at: Int, of bytes: inout [UInt8]) {
    bytes[at] = UInt8(value >> 8)
    bytes[at + 1] = UInt8(truncatingIfNeeded: value)
  }

  /// Whether a message of a name server answers this question, which it was asked under that number.
  public func isAnswered(by reply: [UInt8], asked id: UInt16) -> Bool {
    guard reply.count >= asked.count, reply[2] & 0x80 != 0, reply[0] == UInt8(id >> 8),
      reply[1] == UInt8(truncatingIfNeeded: id)
    else { return false }
    return reply[Self.headerBytes..<asked.count].elementsEqual(asked[Self.headerBytes...])
  }
}

/// Limits of answering names for applications.
public enum NameLimits {
  /// Longer datagrams get lost on their way (DNS Flag Day 2020).
  static let replyBytesMax = 1_232
  /// Seconds that an address of the mesh is good for: it does not change, but its service may go (Istio).
  public static let addressSeconds: UInt32 = 30
  /// Seconds that the addresses of a headless service are good for: endpoints come and go.
  public static let endpointSeconds: UInt32 = 5
  /// Seconds that a name of the mesh is unknown for: its service may come.
  public static let unknownSeconds: UInt32 = 5
  /// Questions to the host's name servers that are under way from one worker.
  public static let forwardedMax = 512
}
