import Primitives
import SnapshotModel
import Testing

@testable import Traffic

@Suite struct NameTests {
  /// A question as programs write it.
  private static func question(
    _ name: String, type: UInt16 = DNSQuestion.a, id: UInt16 = 0x1234, opt: UInt16? = nil
  ) -> [UInt8] {
    var message: [UInt8] = [UInt8(id >> 8), UInt8(id & 255), 1, 0, 0, 1, 0, 0, 0, 0, 0, opt == nil ? 0 : 1]
    for label in name.split(separator: ".") { message += [UInt8(label.utf8.count)] + Array(label.utf8) }
    message += [0, UInt8(type >> 8), UInt8(type & 255), 0, 1]
    if let opt { message += [0, 0, 41, UInt8(opt >> 8), UInt8(opt & 255), 0, 0, 0, 0, 0, 0] }
    return message
  }

  private static func word(_ bytes: [UInt8], _ at: Int) -> Int { Int(bytes[at]) << 8 | Int(bytes[at + 1]) }

  @Test func aReplyRepeatsTheQuestionAsItWasWrittenAndHasTheAddressesOfItsFamily() throws {
    let asked = Self.question("Reviews.Default")
    let question = try DNSQuestion(asked)
    #expect(question.name == Array("reviews.default".utf8) && question.type == 1)
    let v6 = [UInt8](repeating: 7, count: 16)
    let reply = question.reply(addresses: [[240, 240, 0, 5], v6], seconds: 30, isDatagram: true)
    #expect(Self.word(reply, 0) == 0x1234 && reply[2] & 0x85 == 0x85 && reply[3] == 0x80)
    #expect([4, 6, 8, 10].map { Self.word(reply, $0) } == [1, 1, 0, 0])
    #expect(reply[12..<asked.count].elementsEqual(asked[12...]))
    #expect(reply.suffix(14) == [0, 1, 0, 1, 0, 0, 0, 30, 0, 4, 240, 240, 0, 5])
    let other = try DNSQuestion(Self.question("reviews", type: DNSQuestion.aaaa))
    #expect(other.reply(addresses: [[240, 240, 0, 5], v6], seconds: 30, isDatagram: true).suffix(16) == v6[...])
  }

  @Test func aNameWithoutAddressesOfTheFamilyIsNotAnUnknownOne() throws {
    // Programs with musl would not ask for the other family any more.
    let empty = try DNSQuestion(Self.question("reviews", type: DNSQuestion.aaaa))
      .reply(addresses: [[240, 240, 0, 5]], seconds: 30, isDatagram: true)
    #expect(empty[3] & 15 == 0 && [6, 8].map { Self.word(empty, $0) } == [0, 1])
    let unknown = try DNSQuestion(Self.question("nobody")).reply(.nameError, seconds: 5, isDatagram: true)
    #expect(unknown[3] & 15 == 3 && [6, 8].map { Self.word(unknown, $0) } == [0, 1])
  }

  @Test func aReplyThatIsTooLongForADatagramSaysSoAndHasWhatFits() throws {
    let addresses = (1...100).map { [240, 240, 1, UInt8($0)] }
    for (opt, room) in [(nil, 512), (UInt16(4096), 1232), (UInt16(100), 512)] {
      let question = try DNSQuestion(Self.question("many", opt: opt))
      let reply = question.reply(addresses: addresses, seconds: 5, isDatagram: true)
      #expect(reply.count <= room && reply.count > room - 16 && reply[2] & 2 == 2)
      #expect(Self.word(reply, 10) == (opt == nil ? 0 : 1))
      #expect(Self.word(question.reply(addresses: addresses, seconds: 5, isDatagram: false), 6) == 100)
    }
  }

  @Test func aReplyCountsOnlyForItsOwnQuestion() throws {
    let question = try DNSQuestion(Self.question("example.com"))
    var reply = Self.question("example.com", id: 77)
    reply[2] |= 0x80
    #expect(question.isAnswered(by: reply, asked: 77) && !question.isAnswered(by: reply, asked: 78))
    var other = Self.question("example.org", id: 77)
    other[2] |= 0x80
    #expect(!question.isAnswered(by: other, asked: 77) && !question.isAnswered(by: [], asked: 77))
  }

  @Test(
    arguments: [
      ([], nil), ([0, 1, 0x80, 0, 0, 1, 0, 0, 0, 0, 0, 0], nil), ([0, 1, 0x28, 0, 0, 1, 0, 0, 0, 0, 0, 0], 4),
      ([0, 1, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 5, 0x61], 1), ([0, 1, 0, 0, 0, 2, 0, 0, 0, 0, 0, 0, 0, 0, 1, 0, 1], 1),
      ([0, 1, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0xC0, 0x0C, 0, 1, 0, 1], 1),
    ] as [([UInt8], UInt8?)])
  func whatIsNoQuestionIsRefusedWithTheReason(message: [UInt8], code: UInt8?) {
    do throws(DNSQuestion.Problem) {
      _ = try DNSQuestion(message)
      Issue.record("it was read")
    } catch { #expect(DNSQuestion.reply(to: message, error).map { $0[3] & 15 } == code) }
  }

  @Test func namesAreThoseByWhichAConnectionFindsItsService() {
    let service = TCPService(
      host: "reviews.default.svc.cluster.local", protocol: .http, address: [240, 240, 0, 5], routes: [])
    let names = ["reviews", "reviews.default", "reviews.default.svc.cluster.local"].map { (key: Array($0.utf8), value: 0) }
    let table = TCPRouteTable(ports: [
      TCPRouteTable.PortTable(port: 9080, services: [service], hosts: NameIndex(names), serverNames: [])
    ])
    let known = NameTable(table, domain: "cluster.local")
    func answer(_ name: String) -> NameAnswer { known.answer(to: Array(name.utf8)) }
    for name in names { #expect(known.answer(to: name.key) == .addresses([[240, 240, 0, 5]])) }
    #expect(answer("nobody.default.svc.cluster.local") == .unknown && answer("cluster.local") == .unknown)
    #expect(answer("notcluster.local") == .elsewhere && answer("example.com") == .elsewhere && answer("") == .elsewhere)
  }
}
