import Primitives

/// The messages of the health poll.
public enum HealthPollMessage: Hashable, Sendable {
  /// The leader's poll, with the latest results. `age` is the time since it was last able to commit.
  case call(PollResult, age: Duration)
  /// Sent to the voters by a node without a leader. Also sent by a leader that has not committed anything yet.
  case ask
  /// The response to `call` and `ask`.
  case answer(Answer)
  /// Sent by the leader when the history in a member's response differs from the cluster's.
  case diverged(CatchUpMessage.Head)

  public struct Answer: Hashable, Sendable {
    var report: MemberReport
    /// The leader whose polls the sender receives.
    public var leader: NodeName?
    /// The voters that recently sent `ask` to the sender.
    var askers: [NodeName]
    /// The cloned nodes that the sender has refused. The leader cannot see its own clone, which never dials it.
    var copies: [Refusal]
  }

  private static let format: UInt8 = 1

  public func encoded() -> [UInt8] {
    var writer = ByteWriter(reserving: 128)
    writer.uint8(Self.format)
    switch self {
    case .call(let result, let age):
      writer.uint8(1)
      writer.duration(age)
      writer.varint(result.revision)
      writer.shortList(result.members) { $1.encode(to: &$0) }
      writer.shortList(result.refusals) { $1.encode(to: &$0) }
    case .ask: writer.uint8(2)
    case .answer(let answer):
      writer.uint8(3)
      answer.report.encode(to: &writer)
      writer.string(answer.leader?.string ?? "")
      writer.shortList(answer.askers) { $0.string($1.string) }
      writer.shortList(answer.copies) { $1.encode(to: &$0) }
    case .diverged(let head):
      writer.uint8(4)
      head.encode(to: &writer)
    }
    return writer.bytes
  }

  /// Decodes a message, ignoring trailing fields from newer versions.
  public init(decoding bytes: [UInt8]) throws(ByteError) {
    var reader = ByteReader(bytes)
    guard try reader.uint8() == Self.format else { throw .malformed }
    switch try reader.uint8() {
    case 1:
      let age = try reader.duration()
      var result = PollResult()
      result.revision = try reader.boundedNumber()
      result.members = try reader.list(max: HealthLimits.listMax, MemberHealth.init(from:))
      result.refusals = try reader.list(max: HealthLimits.listMax, Refusal.init(from:))
      self = .call(result, age: age)
    case 2: self = .ask
    case 3:
      let report = try MemberReport(from: &reader)
      let leader = try reader.string(max: NodeName.bytesMax)
      let askers = try reader.list(max: HealthLimits.listMax) { r throws(ByteError) in try r.dnsLabel() }
      let copies = try reader.list(max: HealthLimits.listMax, Refusal.init(from:))
      self = .answer(Answer(report: report, leader: try? NodeName(leader), askers: askers, copies: copies))
    case 4: self = .diverged(try CatchUpMessage.Head(from: &reader))
    default: throw .malformed
    }
  }
}

extension MemberReport {
  fileprivate func encode(to writer: inout ByteWriter) {
    head.encode(to: &writer)
    writer.varint(revisionServed)
    writer.duration(sync)
    writer.duration(waiting)
    let (code, detail, time): (UInt8, String, Duration) =
      switch fault {
      case nil: (0, "", .zero)
      case .full(let detail): (1, detail, .zero)
      case .failed(let detail): (2, detail, .zero)
      case .unreadable(let detail): (3, detail, .zero)
      case .stalled(let time): (4, "", time)
      case .slow(let time): (5, "", time)
      }
    writer.uint8(code)
    writer.line(detail)
    writer.duration(time)
  }

  fileprivate init(from reader: inout ByteReader) throws(ByteError) {
    head = try CatchUpMessage.Head(from: &reader)
    revisionServed = try reader.boundedNumber()
    sync = try reader.duration()
    waiting = try reader.duration()
    let code = try reader.uint8()
    let detail = try reader.line()
    let time = try reader.duration()
    fault =
      switch code {
      case 0: nil
      case 1: .full(detail)
      case 3: .unreadable(detail)
      case 4: .stalled(time)
      case 5: .slow(time)
      default: .failed(detail)
      }
  }
}

extension MemberHealth {
  fileprivate func encode(to writer: inout ByteWriter) {
    writer.string(name.string)
    writer.bool(report != nil)
    report?.encode(to: &writer)
    writer.duration(silence)
    writer.uint8(trouble?.rawValue ?? 0)
    writer.duration(duration)
  }

  fileprivate init(from reader: inout ByteReader) throws(ByteError) {
    name = try reader.dnsLabel()
    report = try reader.bool() ? try MemberReport(from: &reader) : nil
    silence = try reader.duration()
    trouble = Trouble(rawValue: try reader.uint8())
    duration = try reader.duration()
  }
}

extension Refusal {
  fileprivate func encode(to writer: inout ByteWriter) {
    writer.string(node.string)
    writer.line(host)
    writer.uint8(kind.rawValue)
    writer.line(reason)
  }

  fileprivate init(from reader: inout ByteReader) throws(ByteError) {
    node = try reader.dnsLabel()
    host = try reader.line()
    kind = Kind(rawValue: try reader.uint8()) ?? .unproved
    reason = try reader.line()
  }
}

extension ByteWriter {
  fileprivate mutating func duration(_ time: Duration) { uint32(UInt32(clamping: time.nanosecondsClamped / 1_000_000)) }

  fileprivate mutating func line(_ text: String) {
    let fits = text.utf8.count <= HealthLimits.textBytesMax
    string(fits ? text : String(text.unicodeScalars.prefix(HealthLimits.textBytesMax / 4)))
  }

  fileprivate mutating func shortList<Item>(_ items: [Item], _ write: (inout ByteWriter, Item) -> Void) {
    count(min(items.count, HealthLimits.listMax))
    for item in items.prefix(HealthLimits.listMax) { write(&self, item) }
  }
}

extension ByteReader {
  fileprivate mutating func duration() throws(ByteError) -> Duration { .milliseconds(try uint32()) }

  /// Reads a peer's text, which must be safe to print to logs and terminals.
  fileprivate mutating func line() throws(ByteError) -> String {
    String(try string(max: HealthLimits.textBytesMax).unicodeScalars.filter { !$0.steersTerminals })
  }
}
