import Testing

@testable import Traffic

@Suite struct NameTests {
  /// A question as programs write it.
  private static func query(_ labels: [String], _ kind: DNSRecord.Kind = .a, opt: UInt16? = nil) -> [UInt8] {
    var message: [UInt8] = [0x12, 0x34, 1, 0, 0, 1, 0, 0, 0, 0, 0, opt == nil ? 0 : 1]
    for label in labels { message += [UInt8(label.utf8.count)] + Array(label.utf8) }
    message += [0, UInt8(kind.number >> 8), UInt8(kind.number & 255), 0, 1]
    if let opt { message += [0, 0, 41, UInt8(opt >> 8), UInt8(opt & 255), 0, 0, 0, 0, 0, 0] }
    return message
  }

  private static func word(_ bytes: [UInt8], _ at: Int) -> Int { Int(bytes[at]) << 8 | Int(bytes[at + 1]) }

  @Test func `a response repeats the question as it was written`() throws {
    let asked = Self.query(["Reviews", "Default"])
    let question = try #require(DNSQuestion(asked))
    #expect(question.name == "reviews.default" && question.kind == .a)
    let reply = question.reply(.noError, [DNSRecord(address: [240, 240, 0, 5], seconds: 30)], isDatagram: true)
    #expect(Self.word(reply, 0) == 0x1234 && reply[2] & 0x85 == 0x85 && reply[3] == 0x80)
    #expect([4, 6, 8, 10].map { Self.word(reply, $0) } == [1, 1, 0, 0])
    #expect(reply[12..<asked.count].elementsEqual(asked[12...]))
    #expect(reply.suffix(16) == [0xC0, 12, 0, 1, 0, 1, 0, 0, 0, 30, 0, 4, 240, 240, 0, 5])
  }

  @Test func `a response without records says for how long`() throws {
    let question = try #require(DNSQuestion(Self.query(["reviews"], .aaaa)))
    for code in [DNSQuestion.Code.noError, .nameError] {
      let reply = question.reply(code, isDatagram: true)
      #expect(reply[3] & 15 == code.rawValue && [6, 8].map { Self.word(reply, $0) } == [0, 1])
      #expect(reply.suffix(4) == [0, 0, 0, 5])
    }
  }

  @Test func `a response that is too long for a datagram says so and has what fits`() throws {
    let addresses = (1...100).map { DNSRecord(address: [240, 240, 1, UInt8($0)], seconds: 5) }
    for (opt, room) in [(nil, 512), (UInt16(4096), 1232), (UInt16(100), 512)] {
      let question = try #require(DNSQuestion(Self.query(["many"], opt: opt)))
      let reply = question.reply(.noError, addresses, isDatagram: true)
      #expect(reply.count <= room && reply.count > room - 16 && reply[2] & 2 == 2)
      #expect(Self.word(reply, 10) == (opt == nil ? 0 : 1))
      #expect(Self.word(question.reply(.noError, addresses, isDatagram: false), 6) == 100)
    }
  }

  @Test func `a dot inside a label makes another name`() throws {
    #expect(try #require(DNSQuestion(Self.query(["reviews.default"]))).name == "reviews?default")
  }

  @Test(
    arguments: [
      [0, 1, 0x28, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 0, 6, 0, 1], [0, 1, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 5, 0x61],
      [0, 1, 0, 0, 0, 2, 0, 0, 0, 0, 0, 0, 0, 0, 1, 0, 1], [0, 1, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0xC0, 0x0C, 0, 1, 0, 1],
      [0, 1, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 0, 16, 0, 3],
    ] as [[UInt8]])
  func `other requests than standard questions are left to the name servers`(message: [UInt8]) {
    #expect(DNSQuestion.isRequest(message) && DNSQuestion(message) == nil)
    let failure = DNSQuestion.failure(of: message)
    #expect(DNSQuestion.isResponse(failure, to: message) && DNSQuestion.declines(failure))
    #expect(failure[2] & 0x78 == message[2] && !DNSQuestion.isRequest(failure))
  }

  @Test func `records of a name server lose their aliases and their compression`() throws {
    let question = try #require(DNSQuestion(Self.query(["db"], .mx)))
    #expect(DNSQuestion(question.query(for: "db.test"))?.name == "db.test")
    var message = Self.query(["db", "test"], .mx)
    (message[2], message[7]) = (0x81, 2)
    message += [0xC0, 12, 0, 5, 0, 1, 0, 0, 0, 9, 0, 4, 1, 0x78, 0xC0, 15]
    message += [0xC0, 37, 0, 15, 0, 1, 0, 0, 0, 60, 0, 6, 0, 10, 1, 0x6D, 0xC0, 15]
    let expected = DNSRecord(.mx, seconds: 60, data: [0, 10] + DNSRecord.wire("m.test"))
    #expect(DNSResponse(message, to: .mx)?.records == [expected])
    #expect(DNSResponse(message.dropLast(), to: .mx) == nil)
    #expect(DNSResponse(message.dropLast() + [UInt8(message.count - 2)], to: .mx) == nil, "a pointer to itself")
  }

  @Test func `the last search or domain line counts, and else the domain of the host`() {
    let file = ResolverConfiguration(
      "domain old.lan\nnameserver 192.0.2.1 # first\n; nameserver 192.0.2.9\nsearch\tShop.LAN. . corp.test\nnameserver ::1\n",
      hostname: "h1.other.lan")
    #expect(file.servers == ["192.0.2.1", "::1"] && file.searchDomains == ["shop.lan", "corp.test"])
    #expect(ResolverConfiguration("", hostname: "h1.other.lan").searchDomains == ["other.lan"])
    #expect(ResolverConfiguration("", hostname: "h1").searchDomains.isEmpty)
  }
}
