import Testing

@testable import Inspection
@testable import Telemetry

/// The mesh's own refusals, from their counts to the sentences of `top`.
@Suite struct RefusalTests {
  private static let start: UInt64 = 1_000_000_000
  private static func party(_ name: String) -> RefusedCall.Party { RefusedCall.Party(namespace: "default", name: name) }

  private static func counts(_ calls: [RefusedCall], each count: UInt64 = 5, detail: String = "rbac[none]") -> RefusalCounts {
    var counts = RefusalCounts()
    for call in calls { counts.add(call, count: count, detail: detail) }
    return counts
  }

  private static func health(_ counts: RefusalCounts, after milliseconds: UInt64 = 0) -> MeshHealth {
    var history = RefusalHistory()
    history.add(counts, at: start)
    var facts = MeshHealth.Facts(now: start + milliseconds)
    facts.refusals = history.recent(at: facts.now)
    let database = MeshGraph.Service(CallParty(.service, namespace: "default", name: "db"), endpointsUp: 1, endpoints: 1)
    return MeshHealth(MeshGraph([database], MeshCalls()), facts)
  }

  private static let denied = ["web", "batch"].map { RefusedCall(from: party($0), to: party("db"), .denied) }

  @Test func `refused calls are a problem of their service for a minute`() {
    let health = Self.health(Self.counts(Self.denied), after: 20_000)
    #expect(
      health.problems.map(\.text) == [
        "No ALLOW rule admits calls from batch and web to db; to admit them: mesh-node policy allow batch web db"
      ])
    #expect(health.problems.first?.since == Self.start && health.problems.first?.service == "default/db")
    #expect(health.services == [.failing])
    #expect(Self.health(Self.counts(Self.denied), after: 70_000).problems.isEmpty)
  }

  @Test func `single refusals, rate limits and the clients of gateways are warnings`() {
    let expected = [
      RefusedCall(from: Self.party("web"), to: Self.party("db"), .rateLimited),
      RefusedCall(from: .unknown, to: Self.party("db"), .noRoute),
    ]
    #expect(Self.health(Self.counts(expected)).problems.map(\.level) == [.atRisk, .atRisk])
    #expect(Self.health(Self.counts(Self.denied, each: 1)).problems.map(\.level) == [.atRisk])
  }

  @Test func `the reason of a later version is shown by its name`() {
    let call = RefusedCall(from: Self.party("web"), to: Self.party("db"), RefusedCall.Reason(rawValue: "new"))
    #expect(Self.health(Self.counts([call])).problems.map(\.text) == ["The mesh refuses calls from web to db (new)"])
  }

  @Test func `the reports of nodes add up, and end after 15 minutes`() {
    var history = RefusalHistory()
    history.add(Self.counts([Self.denied[0]]), at: Self.start)
    history.add(Self.counts([Self.denied[0]], each: 2), at: Self.start + 120_000)
    let report = history.recent(at: Self.start + 121_000)
    let sum = RecentRefusal.merged(report + report)
    #expect(sum.map { [$0.count, $0.lastMinute, $0.sinceFirst, $0.sinceLast] } == [[14, 4, 1_000, 1_000]])
    #expect(history.metric.series.map(\.value) == [.number(7)])
    history.add(RefusalCounts(), at: Self.start + 1_100_000)
    #expect(history.metric.series.isEmpty)
  }

  @Test func `a scanner takes no room from workloads, and no refusal is lost`() {
    var history = RefusalHistory()
    let scanned = (0..<300).map { RefusedCall(from: RefusedCall.Party(name: "fd00::\($0)"), to: Self.party("db"), .noRoute) }
    for call in scanned { history.add(Self.counts([call], each: 1), at: Self.start) }
    #expect(history.metric.series.count == TelemetryLimits.refusedOutsidersMax + 1)
    let workloads = (0..<900).map { RefusedCall(from: Self.party("caller-\($0)"), to: Self.party("db"), .denied) }
    history.add(Self.counts(workloads, each: 1), at: Self.start)
    let series = history.metric.series
    #expect(series.count == TelemetryLimits.refusedCallsMax + 1)
    #expect(series.reduce(0.0) { sum, one in if case .number(let count) = one.value { sum + count } else { sum } } == 1_200)
  }

  @Test func `refusals of many services make few sentences`() {
    let calls = (0..<50).map { RefusedCall(from: Self.party("web"), to: RefusedCall.Party(name: "\($0).test"), .registryOnly) }
    #expect(Self.health(Self.counts(calls)).problems.count == InspectionLimits.refusalProblemsMax + 1)
  }
}
