import Consensus
import Inspection
import Membership
import Primitives

/// Canary releases of one Service, whose odd versions fail all requests, and the promises about them.
struct SimulatedCanary {
  private static let plan: ReleasePlan = ReleasePlan(weights: [10, 30, 50], interval: .seconds(10))
  private static let record: RecordKey = MeshRecords.Kind.served("Release").key(name: "default/web")
  /// Holds the number of the version that it selects.
  private static let service: RecordKey = RecordKey(group: "", kind: "Service", namespace: "default", name: "web")
  private static let requestsPerSecond: UInt32 = 100

  /// The parts of one process.
  private struct Process {
    let life: Int
    var seen: LogIndex = .zero
    var release: Release?
    var ledger: ReleaseCounters = ReleaseCounters()
    var step: ReleaseStep?
  }

  private var processes: [Int: Process] = [:]
  /// Each state of each release, by its candidate and by the entry that wrote it.
  private var states: [Int: [LogIndex: Release]] = [:]
  private static let abortion: String = "aborted"

  var outcomes: [String] {
    states.sorted { $0.key < $1.key }.compactMap { _, all in
      guard let end = all.values.first(where: { !$0.phase.isUnderWay }) else { return nil }
      if end.message.hasPrefix(Self.abortion) { return "releases \(end.message)" }
      return end.phase == .succeeded ? "releases promoted" : "releases taken back"
    }
  }

  func lacking(in control: ControlState) -> [String] {
    guard let release = Self.release(in: control) else { return [] }
    let isOpen = release.phase.isUnderWay || release.written != Self.selector(in: control)
    return isOpen ? ["a release is \(release.phase) at \(release.weight) %: \(release.message)"] : []
  }

  private static func release(in control: ControlState) -> Release? {
    control.auxiliary.records[record].flatMap { try? Release(decoding: $0.bytes) }
  }

  private static func selector(in control: ControlState) -> Release.Selector {
    control.objects[service].map { ["version": String(decoding: $0.bytes, as: UTF8.self)] } ?? [:]
  }

  private static func version(_ selector: Release.Selector) -> Int { selector["version"].flatMap { Int($0) } ?? 0 }

  mutating func tick(_ stage: inout ReleaseStage) {
    for index in stage.running {
      call(from: index, &stage)
      check(index, &stage)
    }
    for index in stage.running where stage.epoch(index) != nil { lead(index, &stage) }
  }

  // MARK: Drivers

  private mutating func call(from index: Int, _ stage: inout ReleaseStage) {
    let life = stage.cluster.nodes[index].life
    var process = processes[index].flatMap { $0.life == life ? $0 : nil } ?? Process(life: life)
    defer { processes[index] = process }
    let release = Self.release(in: stage.control(index))
    if release?.began != process.release?.began { (process.ledger, process.step) = (ReleaseCounters(), nil) }
    if release?.weight != process.release?.weight { process.ledger.resume() }
    process.release = release
    let number = CallSeriesSteps.step(at: stage.cluster.wall(index)).number
    if let step = process.step, step.number != number {
      process.ledger.close(step, failureLimit: Self.plan.failureLimit)
      process.step = nil
    }
    guard let release, release.phase.isUnderWay, release.weight > 0, !process.ledger.hasStopped else { return }
    var step = process.step ?? ReleaseStep(number: number)
    let tried = Self.requestsPerSecond * UInt32(release.weight) / 100
    let failed: UInt32 = Self.version(release.candidate) % 2 == 1 ? tried : 0
    step.canary = ReleaseStep.Side(attempts: step.canary.attempts + tried, failed: step.canary.failed + failed)
    step.primary = ReleaseStep.Side(attempts: step.primary.attempts + Self.requestsPerSecond - tried)
    process.step = step
  }

  private mutating func lead(_ index: Int, _ stage: inout ReleaseStage) {
    let (control, wall) = (stage.control(index), stage.cluster.wall(index))
    let selector = Self.selector(in: control)
    func write(_ release: Release?, selecting version: Int? = nil) {
      var change = AuxiliaryChange()
      change.puts = release.map { [ObjectPut(key: Self.record, bytes: $0.encoded)] } ?? []
      for key in [Self.record, Self.service] { change.preconditions[key] = control.version(of: key) }
      stage.write(change, puts: version.map { [ObjectPut(key: Self.service, bytes: Array("\($0)".utf8))] } ?? [], by: index)
    }
    guard var release = Self.release(in: control) else {
      return write(Release(canary: "web", selector: ["version": "0"]), selecting: 0)
    }
    let isQuiet = stage.cluster.isQuiet
    if !release.phase.isUnderWay, release.written == selector {
      if !isQuiet, stage.generator.chance(0.3) {
        write(nil, selecting: Self.version(selector) + 1 + stage.generator.index(below: 2))
      }
      return
    }
    let reason = isQuiet ? Self.stall(of: release, at: wall, stage) : stage.generator.chance(0.004) ? "" : nil
    if release.phase.isUnderWay, let reason {
      release.end(isPromoted: false, because: Self.abortion + reason, at: wall)
      return write(release)
    }
    var facts = ReleaseDecision.Facts(now: wall, selector: selector)
    let live = Set(stage.members(seenBy: index).filter(\.state.isLive).map(\.name) + [stage.cluster.nodes[index].name])
    for name in live.sorted() {
      guard let peer = stage.reach(name, from: index), let process = processes[peer] else { continue }
      let isSame = process.release?.began == release.began
      facts.reports[name.string] = isSame ? process.ledger.report(after: release.judged) : ReleaseReport()
    }
    facts.silent = Set(control.trust.anchors.map(\.node.string)).subtracting(facts.reports.keys)
    let decision = ReleaseDecision(release, Self.plan, facts)
    guard decision.needsEntry else { return }
    let next = decision.release
    stage.cluster.narrate("release of \(next.names.candidate): \(next.phase) at \(next.weight) %: \(next.message)")
    write(next)
  }

  /// The two cases in which a release waits for an operator, who aborts it.
  private static func stall(of release: Release, at wall: UInt64, _ stage: ReleaseStage) -> String? {
    if max(release.judged * 10_000, release.changed) > wall + 60_000 { return " after a leader's clock was ahead" }
    let departed = stage.cluster.nodes.filter(\.hasLeft).reduce(0) { $0 + (release.callers[$1.name.string] ?? 0) }
    return departed > 0 && 5 * departed >= release.callers.values.reduce(0, +) ? " after a caller's node has left" : nil
  }

  // MARK: Promises

  private mutating func check(_ index: Int, _ stage: inout ReleaseStage) {
    guard var seen = processes[index]?.seen else { return }
    let versions = stage.versions(of: Self.record.kind, on: index, since: &seen)
    processes[index]?.seen = seen
    for record in versions {
      guard let release = try? Release(decoding: record.bytes) else {
        return stage.broke("records", "a release cannot be read")
      }
      guard !release.candidate.isEmpty else { continue }
      let version = Self.version(release.candidate)
      if states[version]?[record.version] ?? release != release {
        stage.broke(
          "all nodes agree", "\(stage.cluster.nodes[index].name) has another release of \(version) at \(record.version)")
      }
      states[version, default: [:]][record.version] = release
      let all = (states[version] ?? [:]).sorted { $0.key < $1.key }.map(\.value)
      for (before, after) in zip(all, all.dropFirst()) {
        if !before.phase.isUnderWay { stage.broke("a release ends once", "\(version) is \(after.phase) after \(before.phase)") }
        if after.phase.isUnderWay, after.weight < before.weight {
          stage.broke("weights never go back", "\(version) has \(after.weight) % after \(before.weight) %")
        }
      }
      if release.phase == (version % 2 == 1 ? .succeeded : .failed), !release.message.hasPrefix(Self.abortion) {
        stage.broke("the right verdict", "\(version) is \(release.phase): \(release.message)")
      }
    }
  }
}
