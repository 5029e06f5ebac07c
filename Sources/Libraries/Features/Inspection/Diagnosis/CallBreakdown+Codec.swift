import Primitives
import Telemetry

extension CallBreakdown {
  public var encoded: [UInt8] {
    var writer = ByteWriter(reserving: rows.count * 128)
    writer.count(Int(seconds * 1000))
    writer.count(rows.count)
    for row in rows {
      row.source.encode(to: &writer)
      writer.uint64(row.result.packed)
      for period in row.periods { period.encode(to: &writer) }
    }
    writer.count(usual.count)
    for (pair, baseline) in usual {
      for party in [pair.caller, pair.called] { party.encode(to: &writer) }
      let answers = baseline.answers
      for count in [answers.successes, answers.redirects, answers.rejections, answers.failures] { writer.varint(count) }
      answers.durations.encode(to: &writer)
      writer.varint(baseline.successesAnHour)
      writer.varint(baseline.worseSince ?? 0)
    }
    writer.count(waitingSince.count)
    for (pair, since) in waitingSince {
      for party in [pair.caller, pair.called] { party.encode(to: &writer) }
      writer.varint(since)
    }
    return writer.bytes
  }

  /// Decodes a breakdown, ignoring trailing bytes that a later release may add.
  public init(decoding bytes: [UInt8]) throws(ByteError) {
    self.init()
    var reader = ByteReader(bytes)
    seconds = max(1, Double(try reader.count(max: 3_600_000)) / 1000)
    for _ in 0..<(try reader.count(max: InspectionLimits.breakdownRowsMax)) {
      let source = try CallSource(from: &reader)
      let result = CallResult(packed: try reader.uint64())
      var periods: [DurationCounts] = []
      for _ in 0..<Row.periodCount { periods.append(try DurationCounts(from: &reader)) }
      if let result { rows.append(Row(source: source, result: result, periods: periods)) }
    }
    for _ in 0..<(try reader.count(max: InspectionLimits.breakdownRowsMax)) {
      let pair = CallPair(caller: try CallParty(from: &reader), called: try CallParty(from: &reader))
      var baseline = CallBaseline()
      baseline.answers.successes = try reader.number()
      baseline.answers.redirects = try reader.number()
      baseline.answers.rejections = try reader.number()
      baseline.answers.failures = try reader.number()
      baseline.answers.durations = try DurationCounts(from: &reader)
      baseline.successesAnHour = try reader.number()
      let since = try reader.varint()
      baseline.worseSince = since == 0 ? nil : min(since, 1 << 56)
      usual[pair] = baseline
    }
    guard reader.remaining > 0 else { return }
    for _ in 0..<(try reader.count(max: InspectionLimits.breakdownRowsMax)) {
      let pair = CallPair(caller: try CallParty(from: &reader), called: try CallParty(from: &reader))
      waitingSince[pair] = min(try reader.varint(), 1 << 56)
    }
  }
}

extension CallSource {
  public func encode(to writer: inout ByteWriter) {
    for party in [caller, called] { party.encode(to: &writer) }
    for text in [version, fromNode, toNode, replica, route, path] { writer.string(text) }
    writer.bool(isReceived)
  }

  public init(from reader: inout ByteReader) throws(ByteError) {
    self.init(ServiceCall(try CallParty(from: &reader), to: try CallParty(from: &reader), version: try reader.name()))
    fromNode = try reader.name()
    toNode = try reader.name()
    replica = try reader.name()
    route = try reader.name()
    path = try reader.name()
    isReceived = try reader.bool()
  }
}

extension CallParty {
  fileprivate func encode(to writer: inout ByteWriter) {
    writer.uint8(kind.rawValue)
    writer.string(namespace)
    writer.string(name)
  }

  fileprivate init(from reader: inout ByteReader) throws(ByteError) {
    self.init(Kind(rawValue: try reader.uint8()) ?? .outside, namespace: try reader.name(), name: try reader.name())
  }
}

extension ByteReader {
  fileprivate mutating func name() throws(ByteError) -> String { try string(max: remaining) }

  /// Clamps the number, so that sums over all nodes cannot overflow.
  fileprivate mutating func number() throws(ByteError) -> UInt64 { min(try varint(), 1 << 36) }
}
