import Consensus
import Inspection
import Membership
import Primitives
import Telemetry
import Trials

/// Trials of one policy, half of which refuse all requests, and the promises about them.
struct SimulatedTrials {
  private static let pair: TrialPair = TrialPair(
    .received, from: .unknown, to: TrialPair.Party(namespace: "default", name: "web"))
  private static let scope: TrialScope = TrialScope([TrialScope.Pattern(.received)])
  private static let policy: RecordKey = RecordKey(group: "", kind: "Policy", namespace: "", name: "web")
  /// The cluster's clients write this one, too.
  private static let contested: RecordKey = RecordKey(group: "", kind: "Thing", namespace: "", name: "t3")

  /// The parts of one process.
  private struct Process {
    let life: Int
    var seat: TrialSeat
    var ledger: TrialCounters = TrialCounters()
    var beginning: LogIndex?
    var served: (number: UInt64, since: Instant)?
    var judge: TrialJudge?
    var seen: LogIndex = .zero
  }

  private var processes: [Int: Process] = [:]
  /// As the log has taken them.
  private var begun: [UInt64: Trial] = [:]
  private var ends: [UInt64: TrialStatus] = [:]
  private var lastRunning: [UInt64: LogIndex] = [:]

  var outcomes: [String] {
    ends.sorted { $0.key < $1.key }.map { _, status in
      status.phase == .dropped && status.reason.contains("were refused")
        ? "trials dropped as harmful" : "trials \(status.phase)"
    }
  }

  func lacking(in control: ControlState) -> [String] { TrialRecords(control).runningStatus.map { [$0.sentence] } ?? [] }

  private static func isHarmful(_ trial: Trial) -> Bool { trial.objects.first?.bytes.first == UInt8(ascii: "!") }

  mutating func tick(_ stage: inout ReleaseStage) {
    for index in stage.running {
      serve(index, &stage)
      check(index, &stage)
    }
    for index in stage.running {
      if stage.epoch(index) == nil { processes[index]?.judge = nil } else { lead(index, &stage) }
    }
  }

  // MARK: Drivers

  private mutating func serve(_ index: Int, _ stage: inout ReleaseStage) {
    let (node, control, now) = (stage.cluster.nodes[index], stage.control(index), stage.cluster.clock(index))
    var process =
      processes[index].flatMap { $0.life == node.life ? $0 : nil }
      ?? Process(life: node.life, seat: TrialSeat(node: node.name, life: UInt64(node.life)))
    defer { processes[index] = process }
    let records = TrialRecords(control)
    if records.beginning != process.beginning {
      (process.beginning, process.judge) = (records.beginning, nil)
      process.ledger.leave()
      if let trial = records.running {
        if begun[trial.number, default: trial] != trial { stage.broke("one trial a number", "two trials are \(trial.number)") }
        begun[trial.number] = trial
        if trial.lives[node.name] == UInt64(node.life) || trial.baseline[node.name] != nil {
          process.ledger.attend(trial, on: node.name, at: now)
        }
      }
    }
    let trial = process.seat.trial(in: control, at: now)
    process.ledger.closeSteps(at: now)
    process.ledger.count(
      10, CallResult(.request, status: trial.map(Self.isHarmful) == true ? 403 : 200), of: Self.pair, at: now)
    guard let trial else { return process.served = nil }
    let since = process.served.flatMap { $0.number == trial.number ? $0.since : nil } ?? now
    process.served = (trial.number, since)
    if trial.lives[node.name] != UInt64(node.life) || now - since > .seconds(trial.seconds + 30) {
      stage.broke("only trial nodes, and not for long", "\(node.name) serves trial \(trial.number) since \(now - since)")
    }
  }

  private mutating func ask(_ questions: [NodeName: TrialQuestion], from index: Int, _ stage: inout ReleaseStage)
    -> [NodeName: TrialAnswer]
  {
    var answers: [NodeName: TrialAnswer] = [:]
    for (name, question) in questions.sorted(by: { $0.key < $1.key }) {
      guard let peer = stage.reach(name, from: index), let process = processes[peer] else { continue }
      answers[name] = processes[peer]?.ledger.answer(to: question, at: stage.cluster.clock(peer))
      let trouble = stage.cluster.nodes[peer].process?.takesPart == false ? "its disk is full" : nil
      answers[name]?.add(life: UInt64(process.life), served: process.served?.number, trouble: trouble)
    }
    return answers
  }

  private mutating func lead(_ index: Int, _ stage: inout ReleaseStage) {
    let (control, now, wall) = (stage.control(index), stage.cluster.clock(index), stage.cluster.wall(index))
    let records = TrialRecords(control)
    guard let trial = records.running else {
      if !stage.cluster.isQuiet, stage.generator.chance(0.5) { begin(by: index, &stage) }
      return
    }
    if !stage.cluster.isQuiet, stage.generator.chance(0.004) { stage.write(records.abort(by: "operator", at: wall), by: index) }
    var judge = processes[index]?.judge ?? TrialJudge(trial, at: now)
    let gone = Set(stage.members(seenBy: index).filter { !$0.state.isLive }.map(\.name))
    let ruling = judge.rule(on: ask(judge.questions, from: index, &stage), gone: gone, control, at: now)
    processes[index]?.judge = judge
    guard let entry = records.entry(for: ruling, of: trial, at: wall) else { return }
    if ruling.decision != .wait { stage.cluster.narrate("trial \(trial.number): \(ruling.decision): \(ruling.reason)") }
    let puts = ruling.decision == .promote ? trial.objects.map { ObjectPut(key: $0.key, bytes: $0.bytes) } : []
    stage.write(entry, puts: puts, by: index)
  }

  private mutating func begin(by index: Int, _ stage: inout ReleaseStage) {
    let control = stage.control(index)
    let alive = Set(stage.members(seenBy: index).filter { $0.state == .alive }.map(\.name) + [stage.cluster.nodes[index].name])
    let answers = ask(
      Dictionary(uniqueKeysWithValues: alive.map { ($0, TrialQuestion(about: Self.scope)) }), from: index, &stage)
    let named = stage.generator.chance(0.3) ? Array(answers.keys.sorted().prefix(2)) : []
    guard let selection = try? TrialSelection(named: named, among: answers, control) else { return }
    let records = TrialRecords(control)
    let text = "\(stage.generator.chance(0.5) ? "!" : "")trial \(records.nextNumber)"
    let put = ObjectPut(key: stage.generator.chance(0.1) ? Self.contested : Self.policy, bytes: Array(text.utf8))
    let trial = Trial(
      number: records.nextNumber, seconds: 40, on: selection, scope: Self.scope, objects: [Trial.Object(put, over: control)])
    stage.write(records.begin(trial, by: "operator", at: stage.cluster.wall(index)), by: index)
  }

  // MARK: Promises

  private mutating func check(_ index: Int, _ stage: inout ReleaseStage) {
    guard var seen = processes[index]?.seen else { return }
    let versions = stage.versions(of: "TrialStatus", on: index, since: &seen)
    processes[index]?.seen = seen
    for record in versions {
      guard let status = try? TrialStatus(decoding: record) else { return stage.broke("records", "a status cannot be read") }
      check(status, on: index, &stage)
    }
    guard let stored = stage.control(index).objects[Self.policy] else { return }
    let isPromoted = TrialRecords(stage.control(index)).statuses.contains {
      $0.phase == .promoted && $0.version == stored.version
    }
    if !isPromoted, !ends.values.contains(where: { $0.phase == .promoted && $0.version == stored.version }) {
      stage.broke("no revision without a promotion", "the policy is \(String(decoding: stored.bytes, as: UTF8.self))")
    }
  }

  private mutating func check(_ status: TrialStatus, on index: Int, _ stage: inout ReleaseStage) {
    let number = status.number
    if status.phase == .running {
      lastRunning[number] = max(lastRunning[number] ?? .zero, status.version)
    } else if ends[number] == nil {
      ends[number] = status
    }
    guard let end = ends[number] else { return }
    if status.phase != .running && status != end || lastRunning[number] ?? .zero > end.version {
      stage.broke("a trial ends once", "\(stage.cluster.nodes[index].name) has '\(status.sentence)' beside '\(end.sentence)'")
    }
    guard status == end, let trial = begun[number] else { return }
    if Self.isHarmful(trial) ? end.phase == .promoted : end.phase == .dropped && end.reason.contains("were refused") {
      stage.broke("the right verdict", end.sentence)
    }
    if end.phase == .promoted, stage.control(index).objects[trial.objects[0].key]?.version ?? .zero < end.version {
      stage.broke("a promotion is a revision", end.sentence)
    }
  }
}
