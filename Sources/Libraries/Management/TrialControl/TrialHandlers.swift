import AdminProtocol
import Cluster
import FeatureSupport
import MeshActors
import MeshObjects
import Primitives
import Telemetry
import Trials

/// Begins, lists and aborts trials of the configuration.
package struct TrialHandlers: Sendable {
  /// Submits a change as `apply` does, without waiting for the nodes to serve it.
  package typealias Submit = @Sendable (ConfigChange, _ milliseconds: Int, _ auditsDenial: Bool) async throws -> ApplyReport

  private static let timeout: Duration = .seconds(10)

  private let cluster: ConnectedCluster
  private let configuration: ConfigurationClient
  private let propagation: RevisionPropagation
  private let planner: TrialPlanner
  private let auditLog: (any AuditSink)?
  private let client: AuditedClient?
  private let author: String
  private let submit: Submit

  private var records: TrialRecords { TrialRecords(cluster.view.control) }

  package init(
    cluster: ConnectedCluster, configuration: ConfigurationClient, propagation: RevisionPropagation, planner: TrialPlanner,
    auditLog: (any AuditSink)?, client: AuditedClient?, author: String, submit: @escaping Submit
  ) {
    self.cluster = cluster
    self.configuration = configuration
    self.propagation = propagation
    self.planner = planner
    self.auditLog = auditLog
    self.client = client
    self.author = author
    self.submit = submit
  }

  /// Oldest first. With `served=NUMBER`, it waits until the nodes serve the revision that this trial has become.
  package func list(_ query: QueryParameters) async -> [TrialInfo] {
    var trials = records.statuses.map(TrialInfo.init)
    if let index = trials.firstIndex(where: { "\($0.number)" == query["served"] }), let revision = trials[index].revision,
      !cluster.isWorker
    {
      let outcome = await propagation.wait(for: revision, deadline: .now + Self.timeout)
      trials[index].lagging = (outcome.lagging + outcome.unstored.keys).sorted().map(\.string)
      trials[index].unstored = UnstoredChange.list(outcome.unstored)
    }
    return trials
  }

  package func begin(_ request: TrialRequest) async throws -> TrialReport {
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
    let timeout: Duration = .milliseconds(max(1, min(request.change.timeoutMilliseconds, 600_000)))
    try await configuration.reachDecided(deadline: .now + timeout, includingAuxiliary: true)
    // Read the state before validation, so that the entry is refused if one of the objects changes in between.
    let control = cluster.view.control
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
    let entry = TrialRecords(control).begin(trial, by: author, at: cluster.clock.milliseconds())
    guard try await configuration.write(entry, author: author, deadline: .now + timeout) else {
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
      author: author)
    var report = try await submit(change, request.timeoutMilliseconds, !request.dryRun)
    let written = report.changes.indices.filter { [.created, .configured].contains(report.changes[$0].knownAction) }
    if !request.dryRun { for index in written { report.changes[index].detail = nil } }
    let names = Set(written.map { [report.changes[$0].kind, report.changes[$0].namespace, report.changes[$0].name] })
    let objects = try await ChangeSet.read(request.sources, in: request.namespace, isFixed: isFixed).objects
    return (report, objects.filter { names.contains([$0.key.kind.rawValue, $0.key.namespace, $0.key.name]) })
  }

  package func abort() async throws -> TrialInfo {
    let deadline = ContinuousClock.now + Self.timeout
    try await configuration.reachDecided(deadline: deadline, includingAuxiliary: true)
    let before = records
    guard let running = before.runningStatus, let entry = before.abort(by: author, at: cluster.clock.milliseconds()) else {
      throw AdminFailure(code: .notFound, message: "no trial is running; see: mesh-node trial list")
    }
    guard try await configuration.write(entry, author: author, deadline: deadline),
      let aborted = audit("abort", running.number)
    else { throw AdminFailure(code: .conflict, message: "\(running.title) has ended meanwhile; see: mesh-node trial status") }
    return aborted
  }

  private func audit(_ action: String, _ number: UInt64) -> TrialInfo? {
    guard let status = records.statuses.first(where: { $0.number == number }) else { return nil }
    auditLog?.note(action, of: status) { [client] in client?.add(to: &$0) }
    return TrialInfo(status)
  }
}

extension AuditSink {
  package func note(_ action: String, of trial: TrialStatus, _ tellClient: @escaping @Sendable (inout AuditLine) -> Void) {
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
