import Consensus
import Inspection
import Primitives
import Telemetry
import Testing

@testable import Trials

/// The cores of one trial over a log without faults. The first node is the trial node.
struct TrialBench {
  static let key = RecordKey(group: "security.istio.io", kind: "AuthorizationPolicy", namespace: "default", name: "web")
  static let scope = TrialScope(
    [.init(.received, to: "default", "web")] + ["web", "wrong", "next"].map { .init(.sent, to: "default", $0) })
  static let web = pair(.received, "web")

  let nodes: [NodeName]
  var control = ControlState()
  var now = Instant.zero + .seconds(1_000)
  var ledgers: [TrialCounters]
  var answering: Set<Int>
  var gone: Set<NodeName> = []
  var judge: TrialJudge?
  var (life, isServing): (UInt64, Bool) = (1, true)
  var trouble: String?

  var records: TrialRecords { TrialRecords(control) }

  init(nodes count: Int = 3) throws {
    nodes = try (1...count).map { try NodeName("n\($0)") }
    ledgers = nodes.map { _ in TrialCounters() }
    answering = Set(nodes.indices)
  }

  static func pair(_ side: TrialPair.Side, _ service: String?) -> TrialPair {
    TrialPair(
      side, from: .init(namespace: "default", name: "client"),
      to: service.map { .init(namespace: "default", name: $0) } ?? TrialPair.nowhere)
  }

  mutating func count(_ requests: UInt64, failed: UInt64 = 0, _ pair: TrialPair = web, on indices: [Int]) {
    for index in indices {
      count(requests - failed, CallResult(.request, status: 200), pair, on: index)
      count(failed, CallResult(.request, status: 503), pair, on: index)
    }
  }

  mutating func count(_ calls: UInt64, _ result: CallResult, _ pair: TrialPair = web, on index: Int) {
    ledgers[index].count(calls, result, of: pair, at: now)
  }

  /// Whether the log takes it.
  @discardableResult mutating func commit(_ records: AuxiliaryChange?, puts: [ObjectPut] = []) throws -> Bool {
    let index = control.applied.index.next
    let change = ObjectTransaction(
      puts: puts, id: TransactionID(high: 0, low: index.number), epoch: .zero, author: "test", auxiliary: records)
    let entry = LogEntry(index: index, term: Term(1), payload: .command(ControlCommand.configuration(change).encoded()))
    return if case .applied? = try control.apply(entry).outcome { true } else { false }
  }

  mutating func answers(to questions: [NodeName: TrialQuestion]) -> [NodeName: TrialAnswer] {
    var answers: [NodeName: TrialAnswer] = [:]
    for index in answering {
      guard let question = questions[nodes[index]] else { continue }
      var answer = ledgers[index].answer(to: question, at: now)
      answer.add(life: life, served: index == 0 && isServing ? question.number : nil, trouble: trouble)
      answers[nodes[index]] = answer
    }
    return answers
  }

  mutating func select(named: [NodeName] = []) throws -> TrialSelection {
    let survey = answers(to: Dictionary(uniqueKeysWithValues: nodes.map { ($0, TrialQuestion(about: Self.scope)) }))
    return try TrialSelection(named: named, among: survey, control)
  }

  @discardableResult mutating func begin(seconds: Int = 60) throws -> Trial {
    let trial = Trial(
      number: records.nextNumber, seconds: seconds, on: try select(named: [nodes[0]]), scope: Self.scope,
      objects: [Trial.Object(ObjectPut(key: Self.key, bytes: [1]), over: control)])
    let isTaken = try commit(records.begin(trial, by: "test", at: 5))
    #expect(isTaken)
    for index in nodes.indices { ledgers[index].attend(trial, on: nodes[index], at: now) }
    judge = TrialJudge(trial, at: now)
    return trial
  }

  mutating func rule() throws -> TrialRuling {
    var sitting = try #require(judge)
    defer { judge = sitting }
    return sitting.rule(on: answers(to: sitting.questions), gone: gone, control, at: now)
  }

  /// Runs steps with this traffic until the judge has decided, or for `limit` steps.
  mutating func run(atMost limit: Int = 20, _ traffic: (inout TrialBench) -> Void) throws -> TrialRuling {
    var ruling = try rule()
    for _ in 0..<limit where ruling.decision == .wait {
      traffic(&self)
      now = now + .seconds(10)
      for index in nodes.indices { ledgers[index].closeSteps(at: now) }
      ruling = try rule()
    }
    return ruling
  }
}
