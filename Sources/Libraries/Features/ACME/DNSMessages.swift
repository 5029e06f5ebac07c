import Primitives

/// The messages of DNS-01: questions (RFC 1035), updates of single TXT values (RFC 2136), and their signatures (RFC 8945).
public enum DNSRequest {
  public enum RecordType: UInt16, Sendable {
    case ipv4 = 1
    case nameServer = 2
    case alias = 5
    case zoneStart = 6
    case text = 16
    case ipv6 = 28
  }

  public struct Signer {
    let keyName: String
    let algorithm: String
    let authenticate: ([UInt8]) -> [UInt8]

    /// - Parameter algorithm: its name in the DNS, such as `hmac-sha256`.
    public init(keyName: String, algorithm: String, authenticate: @escaping ([UInt8]) -> [UInt8]) {
      self.keyName = keyName
      self.algorithm = algorithm
      self.authenticate = authenticate
    }
  }

  static let signatureType: UInt16 = 250
  private static let internetClass: UInt16 = 1
  /// The DNS class NONE, which in an update deletes only the record with the given value.
  private static let noClass: UInt16 = 254
  private static let anyClass: UInt16 = 255
  private static let recursionDesired: UInt16 = 0x0100
  private static let updateCode: UInt16 = 0x2800
  /// The TTL of challenge records in seconds, as in cert-manager.
  private static let timeToLive: UInt32 = 60
  /// Seconds by which the clocks may differ, as RFC 8945 recommends.
  private static let fudge: UInt16 = 300

  /// - Parameter signer: signs the question, since a server with several views may choose the view by the key.
  public static func question(
    _ type: RecordType, of name: String, id: UInt16, signer: Signer? = nil, at now: Int64 = 0
  ) throws(ACMEProblem) -> [UInt8] {
    let body: [UInt8] = try wire(name) + numbers(type.rawValue, internetClass)
    return try message(id, head: numbers(id, recursionDesired, 1, 0, 0), body, signer: signer, at: now)
  }

  /// Adds or deletes one TXT value and keeps the others, because a name and its wildcard use the same record name.
  public static func update(
    _ name: String, in zone: String, text: String, adds: Bool, id: UInt16, signer: Signer?, at now: Int64
  ) throws(ACMEProblem) -> [UInt8] {
    let value = Array(text.utf8.prefix(255))
    var body = ByteWriter()
    body.raw(try wire(zone) + numbers(RecordType.zoneStart.rawValue, internetClass))
    body.raw(try wire(name) + numbers(RecordType.text.rawValue, adds ? internetClass : noClass))
    body.uint32(adds ? timeToLive : 0)
    body.uint16(UInt16(value.count + 1))
    body.raw([UInt8(value.count)] + value)
    return try message(id, head: numbers(id, updateCode, 1, 0, 1), body.bytes, signer: signer, at: now)
  }

  /// Joins header and body, and appends a TSIG record if there is a signer.
  ///
  /// - Parameter head: the header without its last field, the number of additional records.
  private static func message(_ id: UInt16, head: [UInt8], _ body: [UInt8], signer: Signer?, at now: Int64) throws(ACMEProblem)
    -> [UInt8]
  {
    let unsigned: [UInt8] = head + numbers(0) + body
    guard let signer else { return unsigned }
    let owner = try wire(signer.keyName)
    var stamp = ByteWriter(appendingTo: try wire(signer.algorithm))
    stamp.uint16(UInt16(truncatingIfNeeded: now >> 32))
    stamp.uint32(UInt32(truncatingIfNeeded: now))
    stamp.uint16(fudge)
    // The MAC covers the message, the key's name, class and TTL, the stamp, and an empty error and "other data"
    // (RFC 8945 4.3.3).
    let code = signer.authenticate([unsigned, owner, numbers(anyClass, 0, 0), stamp.bytes, numbers(0, 0)].flatMap(\.self))
    let data = [stamp.bytes, numbers(UInt16(code.count)), code, numbers(id, 0, 0)].flatMap(\.self)
    let record = [owner, numbers(signatureType, anyClass, 0, 0, UInt16(data.count)), data].flatMap(\.self)
    return head + numbers(1) + body + record
  }

  private static func numbers(_ values: UInt16...) -> [UInt8] { values.flatMap { [UInt8($0 >> 8), UInt8($0 & 0xFF)] } }

  private static func wire(_ name: String) throws(ACMEProblem) -> [UInt8] {
    let labels = name.utf8.split(separator: ASCII.dot)
    guard name.utf8.count <= 254, labels.allSatisfy({ $0.count <= DNSLabel.bytesMax }) else {
      throw ACMEProblem("'\(name.prefix(80))' is too long for the DNS")
    }
    return labels.flatMap { [UInt8($0.count)] + $0.map(ASCII.lowercased) } + [0]
  }
}

/// A name server's answer, as far as DNS-01 reads it.
public struct DNSReply: Hashable, Sendable {
  public struct Record: Hashable, Sendable {
    public let name: String
    let type: DNSRequest.RecordType
    /// A name, an address or a text; empty for an SOA.
    public let value: String
  }

  public let id: UInt16
  private let code: UInt16
  private var signatureError: UInt16 = 0
  /// The records of the answer section.
  public private(set) var records: [Record] = []

  public init(parsing bytes: [UInt8]) throws(ACMEProblem) {
    do throws(ByteError) {
      var reader = ByteReader(bytes)
      id = try reader.uint16()
      code = try reader.uint16() & 0xF
      let questions = Int(try reader.uint16())
      let answers = Int(try reader.uint16())
      let others = try Int(reader.uint16()) + Int(reader.uint16())
      for _ in 0..<questions {
        _ = try Self.name(&reader, in: bytes)
        _ = try reader.uint32()
      }
      for position in 0..<min(answers + others, ACMELimits.dnsRecordsMax) {
        try read(&reader, in: bytes, isAnswer: position < answers)
      }
    } catch { throw ACMEProblem("its answer is malformed") }
  }

  public func values(_ type: DNSRequest.RecordType, of name: String? = nil) -> [String] {
    records.filter { $0.type == type && (name == nil || $0.name == name) }.map(\.value)
  }

  /// Whether the response is definitive: NOERROR or NXDOMAIN.
  public var isConclusive: Bool { code == 0 || code == 3 }

  /// Why an update was not made; nil when it was.
  public var refusal: String? {
    switch (code, signatureError) {
    case (0, _): nil
    case (_, 16): "TSIG error 16 (BADSIG): the TSIG secret is wrong"
    case (_, 17): "TSIG error 17 (BADKEY): it knows no key of this tsigKeyName and tsigAlgorithm"
    case (_, 18): "TSIG error 18 (BADTIME): its clock and this node's differ by more than 5 minutes"
    case (5, _): "REFUSED: allow the key to update TXT records of the zone"
    case (9, _): "NOTAUTH: it is not the zone's primary server, or the key may not update the zone"
    default: "response code \(code)"
    }
  }

  private mutating func read(_ reader: inout ByteReader, in bytes: [UInt8], isAnswer: Bool) throws(ByteError) {
    let name = try Self.name(&reader, in: bytes)
    let number = try reader.uint16()
    // Skip the class and the TTL.
    _ = try reader.bytes(count: 6)
    let content = try reader.bytes(count: Int(try reader.uint16()))
    var data = ByteReader(content)
    if number == DNSRequest.signatureType {
      // Before a TSIG record's error come the algorithm, the time and fudge, the MAC with its length, and the original ID.
      _ = try Self.name(&data, in: bytes)
      _ = try data.bytes(count: 8)
      _ = try data.bytes(count: Int(try data.uint16()) + 2)
      signatureError = try data.uint16()
    }
    guard isAnswer, let type = DNSRequest.RecordType(rawValue: number) else { return }
    var value = ""
    switch type {
    case .ipv4, .ipv6: value = AddressForm.text(of: Array(content)) ?? ""
    case .nameServer, .alias: value = try Self.name(&data, in: bytes)
    case .text: while !data.isAtEnd { value += String(decoding: try data.bytes(count: Int(try data.uint8())), as: UTF8.self) }
    case .zoneStart: break
    }
    records.append(Record(name: name, type: type, value: value))
  }

  /// Reads a name that may be compressed, and returns it in lower case without the root's dot. `reader` stops behind the first
  /// pointer. A name has at most 127 labels, which also ends a circle of pointers.
  private static func name(_ reader: inout ByteReader, in message: [UInt8]) throws(ByteError) -> String {
    var labels: [String] = []
    var cursor = reader
    var hasJumped = false
    for _ in 0..<255 {
      let length = Int(try cursor.uint8())
      let isPointer = length >= 0xC0
      let part = try cursor.bytes(count: isPointer ? 1 : length)
      if !hasJumped { reader = cursor }
      if length == 0 { break }
      if isPointer {
        cursor = ByteReader(message.dropFirst((length & 0x3F) << 8 | Int(part.first ?? 0)))
        hasJumped = true
      } else {
        labels.append(String(decoding: part.map(ASCII.lowercased), as: UTF8.self))
      }
    }
    return labels.joined(separator: ".")
  }
}
