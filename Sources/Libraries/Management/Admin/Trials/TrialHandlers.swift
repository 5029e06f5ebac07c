import AdminProtocol
import Cluster
import FeatureSupport
import MeshActors
import MeshObjects
import Primitives
import Telemetry
import TrialControl
import Trials

/// Begins, lists and aborts trials of the configuration.
struct TrialHandlers {
  private static let timeout: Duration = .seconds(10)
  /// How long the dashboard keeps showing a dropped trial.
  private static let newsMilliseconds: UInt64 = 600_000

  let node: NodeServices
  var client: AuditedClient?

  private var changes: ConfigurationChanges { ConfigurationChanges(node: node, client: client) }
  private var records: TrialRecords { TrialRecords(node.cluster.view.control) }

  /// Oldest first. With `served=NUMBER`, it waits until the nodes serve the revision that this trial has become.
  func list(_ query: QueryParameters) async -> [TrialInfo] {
    var trials = records.statuses.map(TrialInfo.init)
    if let index = trials.firstIndex(where: { "\($0.number)" == query["served"] }), let revision = trials[index].revision,
      !node.cluster.isWorker
    {
      trials[index].lagging = await node.serving.wait(for: revision, deadline: .now + Self.timeout).lagging.map(\.string)
    }
    return trials
  }

  func begin(_ request: TrialRequest) async throws -> TrialReport {
    guard TrialLimits.seconds.contains(request.seconds) else {
      let least = TrialLimits.seconds.lowerBound
      let most = TrialLimits.seconds.upperBound / 60
      throw AdminFailure.invalid("a trial takes from \(least)s, which the analysis needs to find a fault, to \(most)m")
    }
    let named = try request.nodes.map { name in
      guard let node = try? NodeName(name) else {
        throw AdminFailure.invalid("'\(name)' is no name of a node")
      }
      return node
    }
    let planner = TrialPlanner(cluster: node.access, snapshots: node.snapshots, confinement: node.features.confinement)
    let timeout: Duration = .milliseconds(max(1, min(request.change.timeoutMilliseconds, 600_000)))
    try await node.configuration.reachDecided(deadline: .now + timeout, includingAuxiliary: true)
    // Read the state before validation, so that the entry is refused if one of the objects changes in between.
    let control = node.cluster.view.control
    if let running = TrialRecords(control).runningStatus {
      throw AdminFailure(
        code: .conflict, message: "\(running.title) is still running; see: mesh-node trial status, or: mesh-node trial abort")
    }
    let (validated, changed) = try await validate(request.change)
    guard !changed.isEmpty else { return TrialReport(change: validated) }
    var trial = try await planner.plan(changed, seconds: request.seconds, on: named, over: control)
    trial.allowsUntried = request.allowsUntried == true
    trial.forecastRefusals = validated.recordedCalls?.refused.reduce(0) { $0 &+ $1.count } ?? 0
    var report = TrialReport(change: validated, nodes: trial.nodes.map(\.string), uncovered: trial.uncoveredText)
    if request.change.dryRun { return report }
    let entry = TrialRecords(control).begin(trial, by: changes.author, at: node.clock.milliseconds())
    guard try await node.configuration.write(entry, author: changes.author, deadline: .now + timeout) else {
      throw AdminFailure(code: .conflict, message: "another trial or a change of the same objects came first; try again")
    }
    report.trial = audit("begin", trial.number)
    return report
  }

  /// Validates the change as `apply` does, including team and host limits. Returns the objects that would change.
  private func validate(_ request: ApplyRequest) async throws -> (ApplyReport, [MeshObject]) {
    let isFixed = request.namespaceIsFixed == true
    let change = ConfigChange(
      .apply(request.sources, isStrict: request.strict), isDryRun: true, namespace: request.namespace,
      isNamespaceFixed: isFixed,
      author: changes.author)
    var report = try await changes.change(
      change, wait: false, milliseconds: request.timeoutMilliseconds, auditsDenial: !request.dryRun)
    let written = report.changes.indices.filter { [.created, .configured].contains(report.changes[$0].knownAction) }
    if !request.dryRun { for index in written { report.changes[index].detail = nil } }
    let names = Set(written.map { [report.changes[$0].kind, report.changes[$0].namespace, report.changes[$0].name] })
    let objects = ChangeSet(request.sources, defaultNamespace: request.namespace, isFixed: isFixed).objects
    return (report, objects.filter { names.contains([$0.key.kind.rawValue, $0.key.namespace, $0.key.name]) })
  }

  func abort() async throws -> TrialInfo {
    let deadline = ContinuousClock.now + Self.timeout
    try await node.configuration.reachDecided(deadline: deadline, includingAuxiliary: true)
    let before = records
    guard let running = before.runningStatus, let entry = before.abort(by: changes.author, at: node.clock.milliseconds()) else {
      throw AdminFailure(code: .notFound, message: "no trial is running; see: mesh-node trial list")
    }
    guard try await node.configuration.write(entry, author: changes.author, deadline: deadline),
      let aborted = audit("abort", running.number)
    else { throw AdminFailure(code: .conflict, message: "\(running.title) has ended meanwhile; see: mesh-node trial status") }
    return aborted
  }

  private func audit(_ action: String, _ number: UInt64) -> TrialInfo? {
    guard let status = records.statuses.first(where: { $0.number == number }) else { return nil }
    node.audit?.note(action, of: status) { [client] in client?.add(to: &$0) }
    return TrialInfo(status)
  }

  /// A note for `explain` that says which configuration its output is based on.
  func note() async -> String? {
    guard let running = records.runningStatus else { return nil }
    let serves = await node.snapshots.serving?.trial == running.number
    return "\(running.title) is running; \(node.name) answers \(serves ? "with" : "without") that change"
  }

  /// The dashboard's notice about a running or recently dropped trial.
  var news: String? {
    guard let last = records.statuses.last else { return nil }
    let now = node.clock.milliseconds()
    let wasDroppedLately = last.phase == .dropped && now - min(now, last.ended) < Self.newsMilliseconds
    let isNews = last.phase == .running || wasDroppedLately
    return isNews ? last.sentence : nil
  }
}

extension AuditSink {
  public func note(_ action: String, of trial: TrialStatus, _ tellClient: @escaping @Sendable (inout AuditLine) -> Void) {
    note("trial") { line in
      line.add("action", action)
      line.add("trial", trial.number)
      line.add("objects", trial.objects.map { ["name": $0] })
      if trial.objectCount > trial.objects.count { line.add("more_objects", trial.objectCount - trial.objects.count) }
      line.add("nodes", trial.nodes.joined(separator: ","))
      if trial.phase != .running { line.add("reason", trial.reason) }
      tellClient(&line)
    }
  }
}
