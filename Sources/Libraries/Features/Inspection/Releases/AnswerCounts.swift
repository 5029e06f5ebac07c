import Primitives
import Telemetry

/// The responses of one side that are no failures: their classes, and how long they took.
public struct AnswerCounts: Hashable, Sendable, Codable {
  public var successes: UInt64 = 0
  public var redirects: UInt64 = 0
  public var rejections: UInt64 = 0
  public var durations: DurationCounts = .init()

  public init(
    successes: UInt64 = 0, redirects: UInt64 = 0, rejections: UInt64 = 0, durations: DurationCounts = DurationCounts()
  ) {
    self.successes = successes
    self.redirects = redirects
    self.rejections = rejections
    self.durations = durations
  }

  public init(_ answer: AnswerClass, count: UInt64, durations: DurationCounts = DurationCounts()) {
    switch answer {
    case .success: successes = count
    case .redirect: redirects = count
    case .rejection: rejections = count
    case .failure: return
    }
    self.durations = durations
  }

  public var total: UInt64 { successes &+ redirects &+ rejections }

  public mutating func add(_ other: AnswerCounts) {
    successes &+= other.successes
    redirects &+= other.redirects
    rejections &+= other.rejections
    durations.add(other.durations)
  }

  /// `; median latency 7 ms on v2, 6 ms on v1`; empty where the candidate has no durations.
  public func latency(_ place: String, beside baseline: AnswerCounts, _ otherPlace: String) -> String {
    func text(_ milliseconds: Double) -> String { milliseconds < 1 ? "under 1 ms" : "\(Int(milliseconds.rounded())) ms" }
    guard let own = durations.percentile(0.5) else { return "" }
    return "; median latency \(text(own)) \(place)"
      + (baseline.durations.percentile(0.5).map { ", \(text($0)) \(otherPlace)" } ?? "")
  }

  func encode(to writer: inout ByteWriter) {
    for count in [successes, redirects, rejections] { writer.varint(count) }
    writer.count(durations.counts.count)
    for count in durations.counts { writer.varint(count) }
  }

  init(from reader: inout ByteReader) throws(ByteError) {
    successes = try reader.varint()
    redirects = try reader.varint()
    rejections = try reader.varint()
    var counts: [UInt64] = []
    for _ in 0..<(try reader.count(max: reader.remaining)) { counts.append(try reader.varint()) }
    durations = DurationCounts(counts)
  }
}
