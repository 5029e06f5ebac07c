import Primitives
import Problems
import Telemetry
import Testing

@testable import Inspection

/// What the page and the terminal say is wrong.
@Suite struct MeshHealthTests {
  private static let now: UInt64 = 1_000_000_000
  private static func party(_ name: String) -> CallParty { CallParty(.service, namespace: "default", name: name) }

  /// productpage calls reviews, which calls ratings.
  private struct Mesh {
    var calls = MeshCalls()
    var services = ["productpage", "reviews", "ratings"].map {
      MeshGraph.Service(party($0), endpointsUp: 1, endpoints: 1, versions: [("v1", 1)])
    }
    var facts = MeshHealth.Facts(now: now)

    /// So many requests in each of the last steps, as a node tells them.
    mutating func call(
      _ from: String, _ to: String, version: String = "v1", _ requests: UInt64, failures: UInt64 = 0, steps: UInt64 = 3,
      bucket: Int = 2, fault: CallFault? = nil
    ) {
      let end = CallSeriesSteps.step(at: now).number
      var series = CallSeries<ServiceCall>(step: end - steps)
      let name = ServiceCall(party(from), to: party(to), version: version)
      for step in (end - steps)...end {
        series.advance(to: step)
        var buckets = [UInt64](repeating: 0, count: 20)
        buckets[bucket] = requests
        series.add(
          CallNumbers(requests: requests, failures: failures, durations: DurationCounts(buckets)), to: name,
          fault: failures > 0 ? fault ?? CallFault(flags: [], status: 500) : nil)
      }
      calls.add(series.recent(elapsed: 9), series.names, at: now)
    }

    var health: MeshHealth { MeshHealth(MeshGraph(services, calls), facts) }
  }

  @Test(arguments: [(RefusedCall.Reason.denied, UInt16(0), 1), (.filterFailed, 503, 1), (.denied, 500, 2)])
  func `refused calls are not blamed on the service, and its own failures are`(
    reason: RefusedCall.Reason, status: UInt16, problems: Int
  ) {
    var (mesh, counts, history) = (Mesh(), RefusalCounts(), RefusalHistory())
    mesh.call("reviews", "ratings", 10, failures: 10, fault: CallFault(flags: [], status: status))
    var called = CalledMesh()
    let result = CallResult(
      status == 0 ? .connectionEnded : .request, status: status, cause: status == 500 ? nil : .refusedByMesh)
    called.steps(4) { $0.call(CalledMesh.source("reviews", "ratings"), 10, result) }
    mesh.facts.breakdown = called.breakdown
    let parties = ["reviews", "ratings"].map { RefusedCall.Party(namespace: "default", name: $0) }
    counts.add(RefusedCall(from: parties[0], to: parties[1], reason), count: 40, detail: "")
    history.add(counts, at: Self.now)
    mesh.facts.refusals = history.recent(at: Self.now)
    #expect(mesh.health.problems.count == problems)
    #expect(mesh.health.problems.first?.text.contains("calls from reviews to ratings") == true)
  }

  @Test func `calls that a route sends to a misspelt host fail, and are one problem`() {
    var mesh = Mesh()
    mesh.call("reviews", "ratings", 10, failures: 10, fault: CallFault(flags: .noClusterFound, status: 503))
    mesh.facts.missing = [
      .init(service: "rating", destination: "rating", object: "VirtualService default/ratings", percent: 100)
    ]
    #expect(mesh.health.problems.map(\.code) == [.missingDestination])
    #expect(mesh.health.lines == [.failing] && mesh.health.services.contains(.failing))
  }

  @Test func `a destination that discoverySelectors hide is neither undefined nor stopped`() {
    var mesh = Mesh()
    let host = "web.lab.svc.cluster.local"
    mesh.facts.missing = [.init(service: host, destination: host, object: "VirtualService default/web", percent: 100)]
    mesh.facts.undiscoveredHosts = [host: "lab"]
    #expect(mesh.health.problems.map(\.remedy) == ["label the namespace lab, or select it in the mesh's discoverySelectors"])
  }

  @Test func `a mesh at work has nothing to say`() {
    var mesh = Mesh()
    mesh.call("productpage", "reviews", 100)
    mesh.call("reviews", "ratings", 100)
    #expect(mesh.health.problems.isEmpty && mesh.health.services == [.usual, .usual, .usual])
  }

  /// Requests and failures in a step of 10 s.
  static let steps: [(UInt64, UInt64, Bool)] = [
    (1, 1, false), (100, 1, false), (100, 5, true), (5, 5, true), (10_000, 20, false), (10_000, 400, true),
  ]

  @Test(arguments: steps)
  func `shares of failures count, single ones do not`(requests: UInt64, failures: UInt64, isFailing: Bool) {
    var mesh = Mesh()
    mesh.call("reviews", "ratings", requests, failures: failures, steps: 1)
    #expect(mesh.health.problems.isEmpty != isFailing, "\(mesh.health.problems)")
  }

  @Test func `without failed requests to follow, a failing service comes before its failing caller`() throws {
    var mesh = Mesh()
    mesh.call("productpage", "reviews", 100, failures: 40)
    mesh.call("reviews", "ratings", 100, failures: 40, fault: CallFault(flags: .faultInjected, status: 500))
    mesh.facts.changes = [MeshHealth.Facts.Change(revision: 13, time: Self.now - 29_000)]
    let problems = mesh.health.problems
    #expect(problems.map(\.service) == ["default/ratings", "default/reviews"] && problems.allSatisfy(\.consequences.isEmpty))
    let first = try #require(problems.first)
    #expect(
      first.text
        == "ratings fails 160 of 400 requests, since revision 13: its route has answered it with an injected fault (status 500)"
    )
    #expect(first.link == "config?revision=13" && first.since == Self.now - 30_000 && first.level == .failing)
  }

  @Test func `another site's part of a service is missed until it is withdrawn`() {
    var mesh = Mesh()
    mesh.call("reviews", "ratings@west", 10)
    #expect(mesh.health.problems.isEmpty)
    mesh.services.append(MeshGraph.Service(Self.party("ratings@west"), endpoints: 1))
    #expect(mesh.health.problems.map(\.text) == ["ratings@west has no healthy endpoint"])
  }

  @Test(arguments: [UInt64(0), 10])
  func `a service that is starting is a problem only while its calls fail`(failures: UInt64) {
    var mesh = Mesh()
    mesh.call("reviews", "ratings", 10, failures: failures, fault: CallFault(flags: .noHealthyUpstream, status: 503))
    mesh.services[2].endpointsUp = 0
    mesh.facts.youngServices = ["default/ratings"]
    #expect(mesh.health.problems.map(\.code) == (failures == 0 ? [] : [.noEndpoint]))
  }

  @Test func `a service whose last endpoint went is missed by its callers alone`() {
    var mesh = Mesh()
    mesh.call("reviews", "ratings", 10)
    mesh.services[2].endpointsUp = 0
    #expect(mesh.health.problems.map(\.text) == ["ratings has no healthy endpoint"])
    #expect(mesh.health.services.max() == .failing)
    var idle = Mesh()
    (idle.services[2].endpointsUp, idle.services[2].endpoints) = (0, 0)
    #expect(idle.health.problems.isEmpty)
  }

  @Test(arguments: [(CallFault(flags: .upstreamConnectionFailure, status: 0), 1), (CallFault(flags: [], status: 500), 2)])
  func `calls that cannot reach a member on a dead node follow from that node`(fault: CallFault, causes: Int) {
    var mesh = Mesh()
    mesh.call("reviews", "ratings", 10, failures: 10, fault: fault)
    mesh.facts.nodes = [MeshHealth.Facts.Node("n2", isVoter: true, deadSince: Self.now - 5000)]
    mesh.facts.deadHosts = ["default/ratings": ["n2"]]
    #expect(mesh.health.problems.count == causes)
  }

  @Test func `a service whose endpoint is drained gets the command that ends the drain`() {
    var mesh = Mesh()
    mesh.services[2].endpointsUp = 0
    mesh.facts.drainedHosts = ["default/ratings": ["n2"]]
    #expect(mesh.health.problems.map(\.remedy) == ["its node is drained: mesh-node node undrain n2"])
  }

  @Test func `resets that have ended are a warning`() {
    var mesh = Mesh()
    let end = CallSeriesSteps.step(at: Self.now).number
    var series = CallSeries<ServiceCall>(step: end - 2)
    series.add(
      CallNumbers(requests: 5, failures: 5, durations: DurationCounts()),
      to: ServiceCall(Self.party("reviews"), to: Self.party("ratings"), version: "v1"),
      fault: CallFault(flags: .upstreamRemoteReset, status: 0))
    series.advance(to: end)
    mesh.calls.add(series.recent(elapsed: 9), series.names, at: Self.now)
    #expect(mesh.health.problems.map(\.level) == [.atRisk])
    #expect(
      mesh.health.problems.first?.text.hasPrefix("ratings failed 5 of 5 connections, but none in the last seconds") == true)
  }

  @Test func `dead nodes, lost voters and silence are told with their consequences`() {
    var mesh = Mesh()
    mesh.call("reviews", "ratings", 10)
    mesh.services[2].endpointsUp = 0
    mesh.facts.nodes = [
      MeshHealth.Facts.Node("n1", isVoter: true), MeshHealth.Facts.Node("n3", isVoter: true, silence: "it is slow"),
      MeshHealth.Facts.Node("n2", isVoter: true, deadSince: Self.now - 5000, orphans: ["default/ratings"]),
    ]
    let problems = mesh.health.problems
    #expect(problems.map(\.level) == [.failing, .atRisk] && problems[0].consequences.map(\.code) == [.noEndpoint])
    #expect(problems[0].text == "Node n2 is dead; ratings had no other endpoint" && problems[0].since == Self.now - 5000)
    #expect(problems[1].text == "The numbers of node n3 are missing: it is slow")
    mesh.facts.isQuorumLost = true
    #expect(mesh.health.problems.first?.text == "n2 is dead: 1 of 3 voters, so nothing can be changed")
    mesh.facts.nodes.remove(at: 1)
    mesh.facts.absentVoters = ["n3"]
    #expect(mesh.health.problems.first?.text == "n2 and n3 are down: 2 of 3 voters, so nothing can be changed")
  }

  @Test func `a revision is named only if it concerns the service and came first`() {
    var mesh = Mesh()
    mesh.call("reviews", "ratings", 100, failures: 100, steps: 0)
    for (time, concerns, isNamed) in [
      (Self.now - 1, true, true), (Self.now - 1, false, false), (Self.now + 5_000, true, false),
    ] {
      mesh.facts.changes = [MeshHealth.Facts.Change(revision: 13, time: time) { _, _ in concerns }]
      #expect(mesh.health.problems.first?.text.contains("since revision 13") == isNamed)
    }
  }

  @Test func `an earlier revision is not blamed while a later one may be the cause`() {
    var mesh = Mesh()
    mesh.call("reviews", "ratings", 100, failures: 100, steps: 0)
    mesh.facts.changes = [.init(revision: 13, time: Self.now - 1), .init(revision: 14, time: Self.now + 4_000)]
    #expect(mesh.health.problems.map { $0.text.contains("since revision") } == [false])
  }

  @Test func `failures that began during a trial have its end among their remedies`() {
    var mesh = Mesh()
    mesh.call("reviews", "ratings", 100, failures: 100)
    for (began, isNamed) in [(Self.now - 35_000, true), (Self.now - 5_000, false)] {
      mesh.facts.trialBegan = began
      #expect(mesh.health.problems.first?.remedy?.contains("trial abort") == isNamed)
    }
  }

  @Test func `a service that has gone is one problem, whenever its calls have failed`() {
    var mesh = Mesh()
    mesh.call("reviews", "ratings", 10, failures: 10, fault: CallFault(flags: .noHealthyUpstream, status: 503))
    (mesh.services[2].endpointsUp, mesh.services[2].endpoints) = (0, 0)
    #expect(mesh.health.problems.map(\.text) == ["ratings has no workload any more"])
  }

  @Test func `a service that was withdrawn is no problem while no call fails`() {
    var mesh = Mesh()
    mesh.call("reviews", "ratings", 10)
    (mesh.services[2].endpointsUp, mesh.services[2].endpoints) = (0, 0)
    #expect(mesh.health.problems.isEmpty)
    mesh.call("reviews", "ratings", 10, failures: 10)
    #expect(mesh.health.problems.map(\.code) == [.noEndpoint])
  }

  @Test func `STRICT is not blamed for a node or a workload that has stopped`() {
    func refusals(to service: RefusedCall.Party) -> [RecentRefusal] {
      var (counts, history) = (RefusalCounts(), RefusalHistory())
      counts.add(
        RefusedCall(from: RefusedCall.Party(name: "192.0.2.11"), to: service, .mutualTLSRequired), count: 40, detail: "")
      history.add(counts, at: Self.now)
      return history.recent(at: Self.now)
    }
    var mesh = Mesh()
    mesh.facts.addresses = ["192.0.2.11": "n1"]
    mesh.facts.refusals = refusals(to: RefusedCall.Party(namespace: "default", name: "ratings"))
    mesh.facts.hostProblems = [MeshHealth.Facts.HostProblem(Problem(.nodeDown, "Node n1 is stopped"), at: ["n1"])]
    #expect(mesh.health.problems.map(\.code) == [.nodeDown] && mesh.health.problems.first?.level == .failing)
    (mesh.facts.hostProblems, mesh.facts.aliveSince) = ([], ["n1": 0])
    #expect(mesh.health.problems.first?.text.hasPrefix("STRICT") == true)
    mesh.facts.refusals = refusals(to: .unknown)
    #expect(mesh.health.problems.isEmpty)
  }

  @Test func `a shortage is the problem of the service that holds the most, even of one without traffic`() {
    var mesh = Mesh()
    var shortage = Problem(.outOfFiles, "full")
    shortage.service = "default/sick"
    mesh.facts.hostProblems = [MeshHealth.Facts.HostProblem(shortage, at: ["n1"])]
    mesh.call("reviews", "ratings", 100, failures: 100)
    #expect(mesh.health.problems.map(\.service) == ["default/sick", "default/ratings"])
  }

  @Test func `errors come before warnings, and two services that fail by each other are shown`() {
    var mesh = Mesh()
    mesh.facts.hostProblems = [MeshHealth.Facts.HostProblem(Problem(.auditLog, "full"), at: ["n1"])]
    mesh.call("reviews", "ratings", 100, failures: 100)
    mesh.call("ratings", "reviews", 100, failures: 100)
    #expect(mesh.health.problems.map(\.code) == [.serviceFailing, .serviceFailing, .auditLog])
  }

  @Test func `what a route misses, and what was ejected, names the place`() {
    var mesh = Mesh()
    mesh.call("reviews", "ratings", 100)
    mesh.facts.missing = [
      MeshHealth.Facts.MissingDestination(
        service: "default/ratings", destination: "subset v9", object: "VirtualService default/ratings", percent: 10)
    ]
    let ejected = MeshHealth.Facts.EjectedEndpoint(service: "default/reviews", address: "192.0.2.12:9080", node: "n2")
    mesh.facts.ejected = [ejected: ["n3", "n1"]]
    let problems = mesh.health.problems
    #expect(
      problems.first?.text
        == "ratings: VirtualService default/ratings sends 10 % of its requests to subset v9, which is not defined")
    #expect(problems.first?.link == "config?object=VirtualService%20default%2Fratings")
    #expect(problems.last?.text.hasPrefix("n1 and n3 send nothing to 192.0.2.12:9080 on n2 of reviews") == true)
    #expect(problems.last?.level == .atRisk)
    mesh.call("productpage", "reviews", 100, failures: 10)
    #expect(mesh.health.problems.last?.level == .failing && mesh.health.problems.count == 2)
  }

  @Test func `shares follow requests, and without any the endpoints`() {
    var mesh = Mesh()
    mesh.services[2].versions = [("v1", 1), ("v2", 3)]
    #expect(MeshGraph(mesh.services, mesh.calls).shares(of: 1) == [25, 75])
    mesh.call("reviews", "ratings", 90)
    mesh.call("reviews", "ratings", version: "v2", 10)
    let graph = MeshGraph(mesh.services, mesh.calls)
    let ratings = graph.index(of: "default/ratings") ?? 0
    #expect(graph.shares(of: ratings) == [90, 10])
    #expect(graph.services[ratings].flow.rate.rounded() == 11)
    #expect(graph.shape == MeshGraph(mesh.services, mesh.calls).shape)
  }

  @Test func `a graph after another has its own numbers and lines`() {
    var (first, second) = (Mesh(), Mesh())
    first.call("reviews", "ratings", 90)
    second.call("reviews", "ratings", 900)
    let before = MeshGraph(first.services, first.calls)
    for _ in 0..<2 {
      let (after, fresh) = (MeshGraph(second.services, second.calls, after: before), MeshGraph(second.services, second.calls))
      #expect(after.shape == fresh.shape)
      #expect(after.lines.map(\.flow.rate) == fresh.lines.map(\.flow.rate))
      #expect(after.services.map(\.flow.rate) == fresh.services.map(\.flow.rate))
      second.call("productpage", "reviews", 10)
    }
  }

  @Test func `a node that tells nonsense breaks nothing`() {
    let call = ServiceCall(Self.party("reviews"), to: Self.party("ratings"), version: "v1")
    var recent = RecentCalls(seconds: 9)
    for place in 0..<3 {
      var one = RecentCalls.Call(place: place)
      one.latest = CallNumbers(
        requests: .max, failures: .max, microseconds: .max, durations: DurationCounts([.max, .max, .max]))
      (one.minute, one.requests, one.failures) = (one.latest, .max, .max)
      (one.stepsFailing, one.fault) = (.max, CallFault(flags: [], status: 500))
      recent.calls.append(one)
    }
    var mesh = Mesh()
    mesh.services[2].versions = [("v1", 1), ("v2", 1)]
    mesh.calls.add(recent, [call, call, nil], at: Self.now)
    mesh.calls.add(recent, [call], at: Self.now)
    mesh.facts.changes = [0, .max].map { MeshHealth.Facts.Change(revision: 1, time: $0) }
    let graph = MeshGraph(mesh.services, mesh.calls)
    #expect(mesh.health.lines.count == 1 && graph.services.indices.allSatisfy { !graph.shares(of: $0).isEmpty })
  }
}
