import Primitives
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

  @Test func `single refusals and rate limits are warnings, and strangers raise nothing`() {
    let expected = [
      RefusedCall(from: Self.party("web"), to: Self.party("db"), .rateLimited),
      RefusedCall(from: .unknown, to: Self.party("db"), .noRoute),
    ]
    #expect(Self.health(Self.counts(expected)).problems.map(\.level) == [.atRisk])
    #expect(Self.health(Self.counts(Self.denied, each: 1)).problems.map(\.level) == [.atRisk])
  }

  /// Strangers have been refused at two gateways for 29 s. The users of `gateway-a` may have lost their successes.
  private static func crawledGateways(hasOutage: Bool) -> CalledMesh {
    let names = ["gateway-a", "gateway-b"]
    var mesh = CalledMesh()
    mesh.steps(6) { for name in names { $0.call(CalledMesh.source(name, "web"), 40) } }
    mesh.steps(3) { mesh in
      for name in names {
        var source = CalledMesh.source(name, "web")
        if !hasOutage || name != "gateway-a" { mesh.call(source, 40) }
        source.called = .nowhere
        mesh.call(source, 40, CallResult(.request, status: 404, cause: .refusedByMesh))
      }
    }
    mesh.refusals = names.map {
      RecentRefusal(
        call: RefusedCall(from: .unknown, to: party($0), .noRoute), detail: "", count: 120, lastMinute: 120, sinceFirst: 29_000,
        sinceLast: 0)
    }
    return mesh
  }

  @Test func `the outage of one gateway does not make strangers at another a problem`() {
    let problems = Self.crawledGateways(hasOutage: true).problems
    #expect(problems.map(\.service) == ["default/gateway-a"] && problems.first?.level == .failing)
  }

  @Test func `strangers are a warning only at the gateway that a change concerns`() {
    var mesh = Self.crawledGateways(hasOutage: false)
    mesh.changes = [MeshHealth.Facts.Change(revision: 7, time: mesh.now - 21_000) { caller, _ in caller.name == "gateway-b" }]
    #expect(mesh.problems.map(\.service) == ["default/gateway-b"] && mesh.problems.first?.level == .atRisk)
  }

  @Test func `a change whose clock is a second ahead still explains the refusals of strangers`() {
    var mesh = Self.crawledGateways(hasOutage: false)
    mesh.changes = [MeshHealth.Facts.Change(revision: 7, time: mesh.now - 19_000) { caller, _ in caller.name == "gateway-b" }]
    #expect(mesh.problems.map(\.service) == ["default/gateway-b"])
    mesh.changes = [MeshHealth.Facts.Change(revision: 7, time: mesh.now - 15_000)]
    #expect(mesh.texts == [])
  }

  @Test func `refusals end with the change that admits the caller, also if they are collected after it`() {
    var mesh = CalledMesh()
    mesh.steps(2) { $0.call(CalledMesh.source("web", "db"), 10) }
    var (counts, history) = (RefusalCounts(), RefusalHistory())
    for second in 1...4 {
      let instant = Instant.zero + .seconds(second)
      counts.add(Self.denied[0], detail: "rbac[none]", during: instant...instant)
    }
    history.add(counts, at: mesh.now + 9_000, monotonic: .zero + .seconds(9))
    mesh.refusals = history.recent(at: mesh.now + 9_000)
    #expect(mesh.problems.map(\.since) == [mesh.now + 1_000])
    mesh.changes = [MeshHealth.Facts.Change(revision: 7, time: mesh.now + 4_500)]
    #expect(mesh.texts == [])
  }

  @Test func `a change during the pause of a rare caller does not end its refusals`() {
    var mesh = CalledMesh()
    mesh.steps(2) { $0.call(CalledMesh.source("web", "db"), 1) }
    mesh.refusals = [
      RecentRefusal(call: Self.denied[0], detail: "", count: 4, lastMinute: 4, sinceFirst: 55_000, sinceLast: 10_000)
    ]
    mesh.changes = [MeshHealth.Facts.Change(revision: 7, time: mesh.now)]
    #expect(mesh.problems.map(\.level) == [.failing])
  }

  @Test func `users who leave together with a crawler have lost nothing`() {
    var mesh = Self.crawledGateways(hasOutage: false)
    for _ in 0..<4 {
      mesh.steps(1) { _ in }
      #expect(mesh.texts == [])
    }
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
