import Cluster
import Inspection
import MeshObjects
import Primitives
import Telemetry
import Traffic

@testable import MeshActors
@testable import Transport

/// Arguments and results of remote calls, whose type the first byte chooses: those that pass the wire can be used.
func fuzzRemoteValues(_ bytes: [UInt8]) {
  let source = DrawnValue(bytes.dropFirst())
  switch (bytes.first ?? 0) % 6 {
  case 0: lend(source)
  case 1: borrow(source)
  case 2: explain(source)
  case 3: suggest(source)
  case 4: judge(source)
  default:
    _ = received(ConfigChange.self, source)
    _ = received(ProposalReply.self, source)?.decoded
    _ = received(ConfigReply.self, source)?.findings.map { ($0.line + 1, "\($0)") }
    _ = received(SecretRequest.self, source)?.secrets.map { "\($0)" }
    _ = received([FetchedSecret].self, source).map { FetchedSecret.file(of: $0) }
  }
}

private let wallMilliseconds = 1_800_000_000_000

private func received<Value: Codable>(_ type: Value.Type, _ source: DrawnValue) -> Value? {
  (try? source.draw(type)).flatMap(sent)
}

/// nil when the receiver refuses it.
private func sent<Value: Codable>(_ value: Value) -> Value? {
  let writer = ValueWriter()
  guard (try? writer.append(value)) != nil else { return nil }
  return try? ValueTape(writer.bytes, from: 0, count: 1).decodeChecked(Value.self, at: 0)
}

private func lend(_ source: DrawnValue) {
  var ledgers = RateLimitLedgers<Int>(of: 0)
  for step in 0..<8 {
    let now = wallMilliseconds + 400 * step
    if var note = received(RateLimitNote.self, source) {
      note.budget = []
      ledgers.note(note, at: now)
    }
    guard var ask = received(QuotaRequest.self, source) else { continue }
    ask.budget = []
    if case .loan(let loan) = ledgers.lend(ask, to: step % 2, among: 2, at: now) {
      promise(sent(loan) == loan && sent(RateLimitNote(ask, loan)) != nil, "other nodes take the loan and the note of it")
    }
    ledgers.takeBack(received(Int.self, source) ?? 0, of: [], from: step % 2, at: now)
  }
}

private func borrow(_ source: DrawnValue) {
  var now = Instant.zero + .seconds(100)
  let limit = Int(received(UInt32.self, source) ?? 0)
  let allowance = RateLimitAllowance(budget: [], limit: limit, seconds: 1, nodes: 2, at: now, wallClock: wallMilliseconds)
  for _ in 0..<8 {
    now = now + .milliseconds(300)
    _ = allowance.take(at: now)
    promise(sent(allowance.ask(at: now, waiting: 1)) != nil, "the owner takes the question")
    if let loan = received(RateLimitLoan.self, source) {
      allowance.received(loan, at: now)
    } else {
      allowance.failed(at: now, denies: false)
    }
    _ = allowance.status(at: now)
  }
}

private func explain(_ source: DrawnValue) {
  let requests = (0..<3).flatMap { _ in
    (received(PastRequestReport.self, source)?.requests ?? []) + (received(TapReport.self, source)?.requests ?? [])
  }
  _ = RequestTree(requests.enumerated().map { SeenRequest($1, on: "n\($0 % 2)") }).text(of: "")
  guard let question = received(PastRequestQuestion.self, source) else { return }
  var store = PastRequestStore()
  for request in requests { store.add(request, workers: 1) }
  promise(
    PastRequestReport([store.latest(question)], limit: question.limit).requests.count <= question.limit, "the limit holds")
}

private func suggest(_ source: DrawnValue) {
  let calls = RecordedCall.merged((0..<4).flatMap { _ in received(CallReport.self, source)?.calls ?? [] })
  promise(calls.allSatisfy { $0.refused <= $0.count }, "no more calls are refused than made")
  _ = PolicySuggestion(calls) { ["app": $0.app] }.yaml([])
}

private func judge(_ source: DrawnValue) {
  var traffic = MeshTraffic(number: 1, time: UInt64(wallMilliseconds))
  var facts = MeshHealth.Facts(now: traffic.time)
  for _ in 0..<3 {
    guard var report = received(TrafficReport.self, source) else { continue }
    for packed in report.history ?? [] { _ = try? CallNumbers.history(decoding: packed) }
    if let part = try? CallBreakdown(decoding: report.breakdown ?? []) { facts.breakdown.add(part, of: "n3") }
    if let part = try? CallBreakdown(decoding: breakdown(source)) { facts.breakdown.add(part, of: "n2") }
    facts.failedRequests += (report.requests ?? []).map { SeenRequest($0, on: "n2") }
    report.recent = recentCalls(source).encode()
    traffic.add(report, of: fixture { try NodeName("n2") }, report.names ?? [])
    facts.changes += ClusterEvent.merged([report.events ?? []]).map { MeshHealth.Facts.Change(revision: 1, time: $0.time) }
  }
  (facts.missing, facts.ejected) = (Array(traffic.missingDestinations), traffic.ejected)
  _ = MeshHealth(MeshGraph(parties.map { MeshGraph.Service($0) }, traffic.calls), facts)
}

private let parties = ["a", "b", "c"].map { CallParty(.service, namespace: "default", name: $0) }

/// A node's facts of drawn calls, with one byte changed.
private func breakdown(_ source: DrawnValue) -> [UInt8] {
  func number() -> UInt64 { (try? source.draw(UInt64.self)) ?? 0 }
  var facts = CallDetails(step: 0)
  for step in UInt64(1)...8 {
    var way = CallPath()
    (way.fromNode, way.toNode, way.replica) = ("n\(number() % 3)", "n\(number() % 3)", "\(number() % 3)")
    let call = CallSource(
      ServiceCall(parties[Int(number() % 3)], to: parties[Int(number() % 3)]), way, isReceived: number() % 4 == 1)
    guard let result = CallResult(packed: number() >> 3) else { continue }
    facts.advance(to: step)
    facts.add(call, result, DurationCounts(Array(repeating: 0, count: Int(number() % 20)) + [number()]), start: step * 10_000)
  }
  var bytes = facts.breakdown(of: parties.map(\.id), nodeCount: 1, elapsed: 1).encoded
  bytes[Int(number() % UInt64(bytes.count))] ^= UInt8(truncatingIfNeeded: number())
  return bytes
}

private func recentCalls(_ source: DrawnValue) -> RecentCalls {
  func number() -> UInt64 { (try? source.draw(UInt64.self)) ?? 0 }
  func numbers() -> CallNumbers {
    CallNumbers(
      requests: number(), failures: number(), microseconds: number(), durations: DurationCounts((0..<4).map { _ in number() }))
  }
  var recent = RecentCalls(seconds: Double(number() % 4_000) / 1_000)
  recent.calls = (0..<3).map { _ in
    var call = RecentCalls.Call(place: Int(number() % 5))
    (call.latest, call.minute, call.requests, call.failures) = (numbers(), numbers(), number(), number())
    call.stepsFailing = number() / 2
    return call
  }
  return recent
}
