import Cluster
import Consensus
import FeatureSupport
import Inspection
import Membership
import MeshActors
import MeshCompiler
import MeshObjects
import Primitives
import SnapshotModel
import Traffic

/// Gathers a release's facts from the cluster for `ReleaseDecision`. Every control node sees the same facts as the leader.
struct ReleaseObserver: Sendable {
  private let cluster: any ClusterAccess
  private let errors: @Sendable () async -> [ActiveError]

  init(_ cluster: any ClusterAccess, errors: @escaping @Sendable () async -> [ActiveError]) {
    self.cluster = cluster
    self.errors = errors
  }

  /// Decides the next step of a release from the nodes' counts.
  ///
  /// - Parameter callers: the nodes to ask. If nil, all live nodes are asked.
  func decide(
    _ record: ReleaseRecord, _ plan: ReleasePlan, in view: ClusterView, asking callers: Set<String>? = nil,
    stops: (baseline: WorkloadStops, candidate: WorkloadStops)? = nil
  ) async -> ReleaseDecision {
    var facts = ReleaseDecision.Facts(
      now: cluster.clock.milliseconds(), selector: ReleaseRecord.selector(of: record.service, in: view.control))
    guard record.release.phase.isUnderWay else { return ReleaseDecision(record.release, plan, facts) }
    let workloads = view.workloadRecords(in: record.service.namespace)
    let sides = record.sides
    facts.hasHealthyCandidate = workloads.contains {
      $0.health == .healthy && sides.side(of: $0, behind: record.service.name) == .canary
    }
    if let stops { facts.stops = stops }
    let forecast = SelectorForecast(of: record.service, in: view.control, workloads: workloads)
    facts.harmOfPromotion = forecast.harm(ofPromoting: record.release, workloadsMin: plan.workloadsMin)?.description
    facts.harmOfRollback = forecast.harm(ofAborting: record.release)?.description
    let question = ReleaseQuestion(service: record.service, began: record.release.began, after: record.release.judged)
    let asked = view.members.filter { $0.state.isLive && callers?.contains($0.name.string) != false }.map(\.name)
    let answers = await cluster.askProxies(of: asked, within: ReleaseLimits.answerTime) { _, proxy -> ReleaseReport? in
      var traffic = TrafficQuestion()
      traffic.release = question
      return try await proxy.traffic(traffic).release ?? ReleaseReport()
    }
    for (node, report) in answers { facts.reports[node.string] = report }
    // Do not wait for nodes that have been removed from the cluster.
    facts.silent = Set(view.control.trust.anchors.map(\.node.string)).subtracting(facts.reports.keys)
    let decision = ReleaseDecision(record.release, plan, facts)
    // Check mesh-wide errors only before a promotion, since that queries every node for all of its calls.
    guard decision.release.phase == .succeeded, !plan.skipsAnalysis else { return decision }
    facts.errors = await errors()
    facts.service = record.id
    facts.candidates = Set(Self.candidates(of: record, in: view).map(\.key))
    return ReleaseDecision(record.release, plan, facts)
  }

  /// The workloads that the candidate's selector selects.
  static func candidates(of record: ReleaseRecord, in view: ClusterView) -> [WorkloadRecord] {
    let sides = record.sides
    return view.workloadRecords(in: record.service.namespace).filter {
      sides.side(of: $0, behind: record.service.name) == .canary
    }
  }

  /// The id of a request that failed, or was slow, at the candidate, as far as a node has kept one.
  func failedRequest(of record: ReleaseRecord, in view: ClusterView) async -> String? {
    let release = record.release
    let names = Set(Self.candidates(of: record, in: view).map { "\($0.namespace)/\($0.name)" })
    let isSlow = release.judges.slowness.doubt > release.judges.failures.doubt
    let question = PastRequestQuestion(
      service: record.id, isFailed: !isSlow, isSlow: isSlow ? true : nil, limit: ReleaseLimits.failedRequestsMax)
    let answers = await cluster.askProxies(of: view.aliveNodes, within: ReleaseLimits.answerTime) {
      try await $1.pastRequests(question)
    }
    let kept: [PastRequest] = answers.values.flatMap(\.requests)
    let ofCandidate = kept.filter { names.contains($0.workload) && $0.began / 1000 >= release.began }
    // If failures are the evidence against the candidate, a 4xx other than 403 is no example of it.
    let blamesStatus = release.judges.failures.doubt < Tally.weakEvidence
    let examples = ofCandidate.filter { request in
      let isClientError: Bool = request.status / 100 == 4 && request.status != 403
      return (blamesStatus || !isClientError) && Self.isPlain(request.id)
    }
    return examples.max { $0.began < $1.began }?.id
  }

  /// Whether the request id is safe to paste into a shell, since a client may choose it.
  private static func isPlain(_ id: String) -> Bool {
    guard id.utf8.first.map(NameForm.isAlphanumeric) == true, id.utf8.count <= ReleaseLimits.requestIDBytesMax else {
      return false
    }
    return id.utf8.allSatisfy { NameForm.isAlphanumeric($0) || $0 == UInt8(ascii: "-") }
  }
}
