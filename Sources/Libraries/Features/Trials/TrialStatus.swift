import Consensus
import Primitives

/// The user-visible status of a running or finished trial. Every node reads it from its Raft log.
public struct TrialStatus: Hashable, Sendable {
  public enum Phase: UInt8, CaseIterable, Sendable {
    case running, promoted, dropped, aborted
  }

  public let number: UInt64
  public let author: String
  public let nodes: [String]
  /// The first few of the trial's `objectCount` objects.
  public let objects: [String]
  public let objectCount: Int
  public let seconds: Int
  /// In milliseconds since 1970; `ended` is 0 while it runs.
  public let began: UInt64
  public internal(set) var ended: UInt64 = 0
  public internal(set) var phase: Phase = .running
  public internal(set) var judgedSeconds: Int = 0
  /// The explanation from the latest evaluation.
  public internal(set) var reason: String = "no step is analyzed yet"
  /// It was dropped because requests have failed.
  public internal(set) var blamesRequests: Bool = false
  /// The index of the Raft entry that last wrote this status. For a promoted trial, this is its revision.
  public private(set) var version: LogIndex = .zero
  /// The number of earlier trials that ended in each phase.
  private let earlier: [UInt64]

  init(_ trial: Trial, by author: String, at milliseconds: UInt64, after previous: TrialStatus?) {
    number = trial.number
    self.author = author
    seconds = trial.seconds
    began = milliseconds
    nodes = trial.nodes.map(\.string)
    objects = trial.objects.prefix(TrialLimits.namedObjectsMax).map(\.name)
    objectCount = trial.objects.count
    earlier = Phase.allCases.map { previous?.total(of: $0) ?? 0 }
  }

  /// The cluster's trials in a phase, up to this one.
  public func total(of wanted: Phase) -> UInt64 { earlier[Int(wanted.rawValue)] &+ (phase == wanted ? 1 : 0) }

  /// `trial 3 of AuthorizationPolicy default/ratings on n4`
  public var title: String {
    let more = objectCount > 1 ? " and \(objectCount - 1) more" : ""
    return "trial \(number) of \(objects.first ?? "nothing")\(more) on \(nodes.joined(separator: ", "))"
  }

  public var sentence: String {
    phase == .running ? "\(title), \(judgedSeconds) of \(seconds) s: \(reason)" : "\(title) was \(phase): \(reason)"
  }
}

extension TrialStatus {
  func encoded() -> [UInt8] {
    var writer = ByteWriter()
    for value in [number, began, ended] + earlier { writer.varint(value) }
    for count in [objectCount, seconds, judgedSeconds] { writer.count(count) }
    writer.uint8(phase.rawValue)
    for texts in [nodes, objects] {
      writer.count(texts.count)
      for text in texts { writer.string(Self.cut(text)) }
    }
    for text in [author, reason] { writer.string(Self.cut(text)) }
    if blamesRequests { writer.uint8(1) }
    return writer.bytes
  }

  /// Truncates a message, which can be long because it quotes client names and object values.
  static func cut(_ text: String) -> String {
    guard text.utf8.count > TrialLimits.textBytesMax else { return text }
    return String(String.UnicodeScalarView(text.unicodeScalars.prefix(TrialLimits.textBytesMax / 4)))
  }

  /// Ignores bytes behind the fields that it knows.
  package init(decoding record: ObjectRecord) throws(ByteError) {
    var reader = ByteReader(record.bytes)
    version = record.version
    number = try reader.varint()
    began = try reader.varint()
    ended = try reader.varint()
    var earlier: [UInt64] = []
    for _ in Phase.allCases { earlier.append(try reader.varint()) }
    self.earlier = earlier
    objectCount = try reader.count(max: TrialLimits.objectsMax)
    seconds = try reader.count(max: TrialLimits.seconds.upperBound)
    judgedSeconds = try reader.count(max: seconds)
    phase = try reader.choice()
    nodes = try Self.texts(from: &reader, max: TrialLimits.nodesMax)
    objects = try Self.texts(from: &reader, max: TrialLimits.namedObjectsMax)
    author = try reader.string(max: TrialLimits.textBytesMax)
    reason = try reader.string(max: TrialLimits.textBytesMax)
    blamesRequests = (try? reader.uint8()) == 1
  }

  private static func texts(from reader: inout ByteReader, max: Int) throws(ByteError) -> [String] {
    try reader.list(max: max) { reader throws(ByteError) in try reader.string(max: TrialLimits.textBytesMax) }
  }
}
