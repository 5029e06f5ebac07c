import AdminProtocol
import Cluster
import Consensus
import Inspection
import MeshActors
import Primitives
import Problems
import Telemetry

/// Gives `top` and `edges` the numbers that the dashboard shows.
struct TrafficSummary {
  let cluster: ClusterRuntime
  let overviewCache: OverviewCache
  let configurationReviewer: ConfigurationReviewer

  /// The most objects to analyse. More would take too long, and too much of a small node's memory.
  private static let reviewedObjectsMax: Int = 2_000

  func traffic() async -> TrafficInfo {
    var info = await calls()
    let control = cluster.view.control
    guard control.objects.count <= Self.reviewedObjectsMax else { return info }
    let findings = await configurationReviewer.findings(in: control, within: .seconds(2))
    info.findings = findings?.sorted { $0.key < $1.key }.compactMap(\.value.first).map(FindingInfo.init)
    return info
  }

  private func calls() async -> TrafficInfo {
    let overview = await overviewCache.overview()
    let graph = overview.graph
    let health = overview.health
    let hosts = MemberHosts(cluster.view)
    let byPair = overview.traffic.breakdown.sums { [$0.caller, $0.called] }
    let minutes = graph.lines.map { line in
      MinuteCounts(line.flow, byPair[[graph.services[line.from].party, graph.services[line.to].party]])
    }
    return TrafficInfo(
      problems: health.problems.map(ProblemInfo.init),
      services: graph.services.indices.map { index in
        let service = graph.services[index]
        let flow = graph.services[index].flow
        let minute = MinuteCounts(sumOf: (service.callers.isEmpty ? service.calls : service.callers).map { minutes[$0] })
        return ServiceTraffic(
          namespace: service.party.namespace, name: service.party.name, kind: "\(service.party.kind)",
          state: Self.word(health.services[index]), requestsPerSecond: DashboardTable.short(flow.rate),
          failedPercent: DashboardTable.short(flow.numbers.failedShare * 100),
          p50Milliseconds: flow.p50.map(DashboardTable.short),
          p99Milliseconds: flow.p99.map(DashboardTable.short), endpointsUp: service.endpointsUp, endpoints: service.endpoints,
          clientErrorPercent: minute.clientErrorPercent, attemptsPerSecond: minute.attempts(at: flow.rate),
          node: hosts.node(of: service.party))
      },
      edges: graph.lines.enumerated().map { index, line in
        let source = graph.services[line.from].party
        let destination = graph.services[line.to].party
        return EdgeTraffic(
          sourceNamespace: source.namespace, source: source.name, destinationNamespace: destination.namespace,
          destination: destination.name, state: Self.word(health.lines[index]),
          requestsPerSecond: DashboardTable.short(line.flow.rate),
          failedPercent: DashboardTable.short(line.flow.numbers.failedShare * 100),
          p50Milliseconds: line.flow.p50.map(DashboardTable.short), p99Milliseconds: line.flow.p99.map(DashboardTable.short),
          mutualTLS: !line.isOpen && !line.isTLS, clientErrorPercent: minutes[index].clientErrorPercent,
          attemptsPerSecond: minutes[index].attempts(at: line.flow.rate), sourceNode: hosts.node(of: source),
          destinationNode: hosts.node(of: destination))
      }, missing: Dictionary(uniqueKeysWithValues: overview.traffic.silent.map { ($0.key.string, $0.value) }),
      refusals: overview.traffic.refusals.map { RefusalInfo($0, at: overview.traffic.time) })
  }

  fileprivate static func word(_ level: HealthLevel) -> String {
    switch level {
    case .usual: "ok"
    case .atRisk: "warning"
    case .failing: "error"
    }
  }
}

/// The requests of the last minute, with their 4xx and their retries.
private struct MinuteCounts {
  private var requests: Double = 0
  private var clientErrors: Double = 0
  private var retries: Double = 0

  /// - Parameter totals: nil for a pair without 4xx responses and retries.
  init(_ flow: CallFlow, _ totals: CallTotals?) {
    requests = Double(totals?.requests ?? flow.minute.requests)
    clientErrors = Double(totals?.rejections ?? 0)
    retries = Double(totals?.retries ?? 0)
  }

  init(sumOf parts: [MinuteCounts]) {
    for part in parts {
      requests += part.requests
      clientErrors += part.clientErrors
      retries += part.retries
    }
  }

  var clientErrorPercent: Double { DashboardTable.short(min(100, 100 * clientErrors / max(1, requests))) }

  /// Derived from the request rate, which may cover a shorter window, so that the two rates differ only by retries.
  func attempts(at rate: Double) -> Double { DashboardTable.short(rate * (1 + retries / max(1, requests))) }
}

extension ProblemInfo {
  init(_ problem: MeshProblem) {
    func unlessEmpty<Element>(_ list: [Element]) -> [Element]? { list.isEmpty ? nil : list }
    self.init(
      level: TrafficSummary.word(problem.level), since: UTCTime.text(milliseconds: problem.since), message: problem.text,
      service: problem.service, code: problem.code.rawValue, remedy: problem.remedy,
      consequences: unlessEmpty(problem.consequences.map(ProblemInfo.init)), nodes: unlessEmpty(problem.nodes),
      unjudged: unlessEmpty(problem.unjudged))
  }
}

extension AdminState {
  /// The problems in `top` that no node has reported, such as a dead node or a failing service.
  public func problemsOfNoNode() async -> [ProblemInfo] {
    await overview.overview().health.problems.filter { !$0.isReportedByNode }.map(ProblemInfo.init)
  }
}

extension RefusalInfo {
  /// - Parameter now: in milliseconds since 1970.
  init(_ refusal: RecentRefusal, at now: UInt64) {
    self.init(
      source: refusal.call.caller.id, destination: refusal.call.service.id, reason: refusal.call.reason.rawValue,
      detail: refusal.detail, count: refusal.count, lastMinute: refusal.lastMinute,
      last: UTCTime.text(milliseconds: now - min(now, refusal.sinceLast)))
  }
}
