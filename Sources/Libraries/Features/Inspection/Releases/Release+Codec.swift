import Primitives

extension Release {
  public var encoded: [UInt8] {
    var writer = ByteWriter(reserving: 512)
    for text in [canary, phase.rawValue, message, failedRequest ?? ""] { writer.string(text) }
    for selector in [written, baseline, candidate] { writer.map(selector) { $0.string($1) } }
    for number in [UInt64(weight), began, changed, unhealthySince ?? 0, judged] { writer.varint(number) }
    for judge in [judges.failures, judges.slowness] { judge.encode(to: &writer) }
    writer.map(callers) { $0.varint($1) }
    writer.varint(isReverted ? UInt64(1) : UInt64(0))
    judges.regressions.encode(to: &writer)
    for peers in [judges.peers, judges.latestPeers] { peers.encode(to: &writer) }
    for number in [heldSince ?? 0, worseStep] { writer.varint(number) }
    return writer.bytes
  }

  /// Ignores trailing bytes, which hold fields added by a later version.
  public init(decoding bytes: [UInt8]) throws(ByteError) {
    var reader = ByteReader(bytes)
    self.init(canary: try reader.text(), selector: [:])
    // An unknown phase from a later version is read as failed, so the candidate gets no requests.
    phase = Phase(rawValue: try reader.text()) ?? .failed
    message = try reader.text()
    let request = try reader.text()
    failedRequest = request.isEmpty ? nil : request
    written = try reader.selector()
    baseline = try reader.selector()
    candidate = try reader.selector()
    weight = try reader.count(max: 99)
    began = try reader.moment()
    changed = try reader.moment()
    let since = try reader.moment()
    unhealthySince = since == 0 ? nil : since
    judged = try reader.moment()
    judges = ReleaseJudges(failures: try Judge(from: &reader), slowness: try Judge(from: &reader))
    for _ in 0..<(try reader.count(max: reader.remaining)) {
      let node = try reader.text()
      callers[node] = try reader.varint()
    }
    if reader.remaining > 0 { isReverted = try reader.varint() != 0 }
    if reader.remaining > 0 { judges.regressions = try RegressionJudges(from: &reader, failures: judges.failures) }
    if reader.remaining > 0 { judges.peers = try ReleasePeers(from: &reader) }
    if reader.remaining > 0 { judges.latestPeers = try ReleasePeers(from: &reader) }
    guard reader.remaining > 0 else { return }
    let held = try reader.moment()
    heldSince = held == 0 ? nil : held
    worseStep = try reader.moment()
  }
}

extension ByteWriter {
  fileprivate mutating func map<Value>(_ pairs: [String: Value], _ write: (inout ByteWriter, Value) -> Void) {
    count(pairs.count)
    for (key, value) in pairs.sorted(by: { $0.key < $1.key }) {
      string(key)
      write(&self, value)
    }
  }
}

extension ByteReader {
  fileprivate mutating func text() throws(ByteError) -> String { try string(max: remaining) }

  /// Bounds the timestamp, so that adding to it cannot overflow.
  fileprivate mutating func moment() throws(ByteError) -> UInt64 { UInt64(try count(max: 1 << 56)) }

  fileprivate mutating func selector() throws(ByteError) -> Release.Selector {
    var selector: Release.Selector = [:]
    for _ in 0..<(try count(max: remaining)) {
      let key = try text()
      selector[key] = try text()
    }
    return selector
  }
}
