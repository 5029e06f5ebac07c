import Inspection
import MeshActors
import Primitives
import Problems
import Telemetry

/// Gives `top` and `edges` the numbers that the dashboard shows.
struct TrafficSummary {
  let node: NodeServices

  func traffic() async -> TrafficInfo {
    let overview = await node.state.overview.overview()
    let graph = overview.graph
    let health = overview.health
    return TrafficInfo(
      problems: health.problems.map(ProblemInfo.init),
      services: graph.services.indices.map { index in
        let service = graph.services[index]
        let flow = graph.services[index].flow
        return ServiceTraffic(
          namespace: service.party.namespace, name: service.party.name, kind: "\(service.party.kind)",
          state: Self.word(health.services[index]), requestsPerSecond: DashboardTable.short(flow.rate),
          failedPercent: DashboardTable.short(flow.numbers.failedShare * 100),
          p50Milliseconds: flow.p50.map(DashboardTable.short),
          p99Milliseconds: flow.p99.map(DashboardTable.short), endpointsUp: service.endpointsUp, endpoints: service.endpoints)
      },
      edges: zip(graph.lines, health.lines).map { line, level in
        let source = graph.services[line.from].party
        let destination = graph.services[line.to].party
        return EdgeTraffic(
          sourceNamespace: source.namespace, source: source.name, destinationNamespace: destination.namespace,
          destination: destination.name, state: Self.word(level), requestsPerSecond: DashboardTable.short(line.flow.rate),
          failedPercent: DashboardTable.short(line.flow.numbers.failedShare * 100),
          p50Milliseconds: line.flow.p50.map(DashboardTable.short), p99Milliseconds: line.flow.p99.map(DashboardTable.short),
          mutualTLS: !line.isOpen)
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

extension ProblemInfo {
  init(_ problem: MeshProblem) {
    self.init(
      level: TrafficSummary.word(problem.level), since: AdminTime.text(milliseconds: problem.since), message: problem.text,
      service: problem.service, code: problem.code.rawValue, remedy: problem.remedy,
      consequences: problem.consequences.isEmpty ? nil : problem.consequences.map(ProblemInfo.init))
  }
}

extension AdminState {
  /// The problems in `top` that no node has reported, such as a dead node or a failing service.
  public func problemsOfNoNode() async -> [ProblemInfo] {
    let overview = await overview.overview()
    let reported = Set(overview.traffic.problems.values.joined().map(\.code))
    return overview.health.problems.filter { !reported.contains($0.code) }.map(ProblemInfo.init)
  }
}

extension RefusalInfo {
  /// - Parameter now: in milliseconds since 1970.
  init(_ refusal: RecentRefusal, at now: UInt64) {
    self.init(
      source: refusal.call.caller.id, destination: refusal.call.service.id, reason: refusal.call.reason.rawValue,
      detail: refusal.detail, count: refusal.count, lastMinute: refusal.lastMinute,
      last: AdminTime.text(milliseconds: now - min(now, refusal.sinceLast)))
  }
}
