import AdminProtocol
import Cluster
import Consensus
import FeatureSupport
import Inspection
import MeshActors
import MeshCompiler
import MeshObjects
import Primitives
import Proxy
import SnapshotModel
import Telemetry

/// Shows, starts and ends releases.
package struct Releases: Sendable {
  /// Submits a change as `apply --wait` does.
  package typealias Apply = @Sendable (ConfigChange, _ milliseconds: Int) async throws -> ApplyReport

  /// The end of the scale on which the API shows the evidence against a canary.
  private static let doubtMax: Double = 7

  private let cluster: ConnectedCluster
  private let proxy: ProxyRuntime
  private let audit: (any AuditSink)?
  private let client: AuditedClient?
  private let author: String
  private let errors: @Sendable () async -> [ActiveError]
  private let apply: Apply

  package init(
    cluster: ConnectedCluster, proxy: ProxyRuntime, audit: (any AuditSink)?, client: AuditedClient?, author: String,
    errors: @escaping @Sendable () async -> [ActiveError], apply: @escaping Apply
  ) {
    self.cluster = cluster
    self.proxy = proxy
    self.audit = audit
    self.client = client
    self.author = author
    self.errors = errors
    self.apply = apply
  }

  // MARK: Showing

  /// - Parameter query: may filter by `namespace`, and by the `name` of a Service or its Canary.
  package func list(_ query: QueryParameters) async -> [ReleaseInfo] {
    // Catch up first: a script may have just run `apply` on another node. Without a leader, show the local state.
    try? await cluster.catchUp(deadline: .now + .seconds(1))
    let view = cluster.view
    let records = Self.records(named: query["name"], in: query["namespace"], view.control)
    return await askAll(records) { await self.info($0, view) }.map(\.value)
  }

  /// - Parameter id: `namespace/name` of a Service.
  package func info(of id: String) async -> ReleaseInfo? {
    let view = cluster.view
    guard let record = ReleaseRecord.all(in: view.control).first(where: { $0.id == id }) else { return nil }
    return await info(record, view)
  }

  private static func records(named name: String?, in namespace: String?, _ control: ControlState) -> [ReleaseRecord] {
    let all = ReleaseRecord.all(in: control).filter { namespace == nil || $0.service.namespace == namespace }
    guard let name else { return all }
    let ofService = all.filter { $0.service.name == name }
    return ofService.isEmpty ? all.filter { $0.release.canary == name } : ofService
  }

  /// Combines the phase and weight from the Raft log with the current counts.
  private func current(_ record: ReleaseRecord, _ view: ClusterView) async -> Release {
    guard let plan = record.plan(in: view.control) else { return record.release }
    let observer = ReleaseObserver(cluster) { await errors() }
    let decided = await observer.decide(record, plan, in: view).release
    // A new selector starts a release, even if the leader has not recorded that yet.
    guard decided.began == record.release.began else { return decided }
    // A worker node may not ask the others for their counts.
    return cluster.isWorker && record.release.phase.isUnderWay ? record.release : record.release.counted(as: decided)
  }

  private func info(_ record: ReleaseRecord, _ view: ClusterView) async -> ReleaseInfo {
    let release = await current(record, view)
    let plan = record.plan(in: view.control)
    let sides = ServiceRelease(primary: release.baseline, candidate: release.candidate)
    let workloads = view.workloadRecords(in: record.service.namespace)
    let healthySides = workloads.filter { $0.health == .healthy }.map { sides.side(of: $0, behind: record.service.name) }
    let hasHealthyCanary: Bool = healthySides.contains(.canary)
    let canaryWeight = if release.phase == .succeeded { 100 } else if hasHealthyCanary { release.weight } else { 0 }
    func sideInfo(_ side: ReleaseSide, _ name: String, _ selector: Release.Selector, _ tally: (Judge) -> Tally)
      -> ReleaseInfo.Side
    {
      let answers = side == .canary ? release.judges.regressions.candidate : release.judges.regressions.baseline
      return ReleaseInfo.Side(
        name: name, selector: selector, weight: side == .canary ? canaryWeight : 100 - canaryWeight,
        healthyWorkloads: healthySides.count { $0 == side }, requests: tally(release.judges.failures).requests,
        failures: tally(release.judges.failures).failures, slow: tally(release.judges.slowness).failures,
        redirects: answers.redirects, rejections: answers.rejections, p50Milliseconds: answers.durations.percentile(0.5),
        p99Milliseconds: answers.durations.percentile(0.99))
    }
    var message = release.message
    var notes: [String] = []
    if release.phase.isUnderWay {
      let forecast = SelectorForecast(of: record.service, in: view.control, workloads: workloads)
      let harm = hasHealthyCanary ? forecast.harm(ofPromoting: release, workloadsMin: plan?.workloadsMin) : nil
      let bypasses = forecast.bypasses
      notes = bypasses + (harm.map { ["the promotion will wait: \($0)"] } ?? [])
      let judge = release.judges.failures
      if let cause = bypasses.first, canaryWeight > 0, judge.candidate.requests == 0, judge.baseline.requests == 0 {
        message += "; \(cause)"
      }
      if !view.quorum.isReachable { message = "nothing advances without a quorum; \(message)" }
    } else if let remedy = release.remedy(forSelector: ReleaseRecord.selector(of: record.service, in: view.control)) {
      notes = [remedy]
    }
    let canary = release.candidate.isEmpty ? nil : sideInfo(.canary, release.names.candidate, release.candidate, \.candidate)
    let began = release.began == 0 ? nil : release.began
    let isReverted: Bool? = release.isReverted ? true : nil
    return ReleaseInfo(
      namespace: record.service.namespace, service: record.service.name, name: release.canary, phase: release.phase.rawValue,
      isUnderWay: release.phase.isUnderWay,
      message: message,
      primary: sideInfo(.primary, release.names.baseline, release.baseline, \.baseline),
      canary: canary,
      weights: plan?.weights ?? [], doubt: Self.doubtMax * release.judges.doubt / Tally.clearEvidence, doubtMax: Self.doubtMax,
      slowMilliseconds: plan?.slowAfter?.inMilliseconds, failedRequest: release.failedRequest,
      began: began, isReverted: isReverted, notes: notes.isEmpty ? nil : notes)
  }

  // MARK: Changing

  package func start(_ request: ReleaseRequest) async throws -> ReleaseReply {
    var warnings: [String] = []
    var reply = try await write(ObjectKey(kind: .service, namespace: request.namespace, name: request.service)) { view in
      let snapshot = proxy.snapshot
      let index = snapshot?.firstService {
        $0.origin == .registration && $0.name == request.service && $0.namespace == request.namespace
      }
      let start = ReleaseStart(
        request: request, control: view.control, workloads: view.workloadRecords(in: request.namespace),
        compiled: index.flatMap { snapshot?.services[$0] })
      warnings = start.warnings
      return try start.change(author: author, at: cluster.clock.milliseconds())
    }
    reply.warnings += warnings
    return reply
  }

  package func end(_ name: ReleaseName, isPromoted: Bool) async throws -> ReleaseReply {
    try await cluster.catchUp(deadline: .now + ReleaseLimits.commandTime)
    let missing = AdminFailure(
      code: .notFound, message: "\(name.namespace)/\(name.name) has no Canary; see: mesh-node rollout status -A")
    guard let service = Self.records(named: name.name, in: name.namespace, cluster.view.control).first?.service else {
      throw missing
    }
    return try await write(service) { view in
      guard let record = ReleaseRecord(of: service, in: view.control) else { throw missing }
      let step = ReleaseEnd(
        request: name, record: ReleaseRecord(service: service, release: await current(record, view)), view: view)
      return try step.change(isPromoted: isPromoted, author: author, at: cluster.clock.milliseconds())
    }
  }

  /// Submits the change that `plan` returns, and plans again if the release controller committed an entry first.
  private func write(_ service: ObjectKey, _ plan: (ClusterView) async throws -> ConfigChange) async throws -> ReleaseReply {
    let deadline = ContinuousClock.now + ReleaseLimits.commandTime
    while true {
      try await cluster.catchUp(deadline: deadline)
      do {
        let milliseconds = Int(ReleaseLimits.commandTime.inMilliseconds)
        let report = try await apply(try await plan(cluster.view), milliseconds)
        return try await reply(service, report)
      } catch let failure as AdminFailure where failure.code == .conflict && ContinuousClock.now < deadline {
        continue
      }
    }
  }

  private func reply(_ service: ObjectKey, _ report: ApplyReport) async throws -> ReleaseReply {
    try await cluster.catchUp(deadline: .now + ReleaseLimits.commandTime)
    let view = cluster.view
    guard let record = ReleaseRecord(of: service, in: view.control) else {
      throw AdminFailure(code: .notFound, message: "the Canary of \(service) was deleted meanwhile")
    }
    audit?.note(record, revision: report.revision) { [client] in client?.add(to: &$0) }
    let lagging = report.lagging.isEmpty ? [] : report.shortfalls
    return ReleaseReply(
      release: await info(record, view),
      warnings: report.findings.filter { $0.level == "warning" }.map { "\($0.field): \($0.message)" } + lagging)
  }
}

extension AuditSink {
  /// - Parameter tellClient: adds the client that asked for the change. It adds nothing for an automatic decision.
  package func note(_ record: ReleaseRecord, revision: UInt64?, _ tellClient: @escaping @Sendable (inout AuditLine) -> Void) {
    note("release") { line in
      line.add("service", record.id)
      line.add("version", record.release.names.candidate)
      line.add("phase", record.release.phase.rawValue)
      line.add("weight", record.release.weight)
      line.add("reason", record.release.message)
      if let revision { line.add("revision", revision) }
      tellClient(&line)
    }
  }
}
