import Primitives
import Problems
import Testing

@testable import Inspection
@testable import Telemetry

@Suite struct DiagnosisTests {
  private let api = CalledMesh.source("web", "api")
  private let failed = CallResult(.request, status: 500)
  private let left = CallResult(.request, flags: .downstreamConnectionTermination)

  private func calm(_ sources: CallSource..., each count: UInt64 = 40) -> CalledMesh {
    var mesh = CalledMesh()
    mesh.steps(6) { for source in sources { $0.call(source, count) } }
    return mesh
  }

  @Test func `a replica is named with its numbers, until it is withdrawn`() {
    let replicas = (1...5).map { CalledMesh.source("web", "api", replica: "api-\($0)") }
    var mesh = CalledMesh()
    mesh.steps(6) { for source in replicas { $0.call(source, 10) } }
    mesh.steps(4) { for source in replicas { $0.call(source, 10, source.replica == "api-3" ? failed : CalledMesh.ok) } }
    #expect(mesh.texts == ["api-3 on n2 fails 40 of 40 requests, the other four none: it has answered 500"])
    #expect(mesh.problems.first?.workloads == ["default/api-3@n2"])
    mesh.steps(2) { for source in replicas where source.replica != "api-3" { $0.call(source, 12) } }
    #expect(mesh.texts == [])
  }

  @Test(arguments: [UInt16(302), 404, 429]) func `a loss of successes counts whatever the status, and does not become usual`(
    status: UInt16
  ) {
    var mesh = calm(api)
    for steps in [2, 200] {
      mesh.steps(steps) { $0.call(api, 40, CallResult(.request, status: status)) }
      #expect(mesh.problems.map(\.level) == [.failing])
      #expect(mesh.texts.first?.hasSuffix("usually 0 of 240: it has answered \(status)") == true)
    }
    mesh.steps(2) { $0.call(api, 40) }
    #expect(mesh.texts == [])
  }

  @Test func `a service that has always answered 404 is no problem, and explains none`() {
    var mesh = CalledMesh()
    mesh.steps(9) {
      $0.call(api, 40, failed)
      $0.call(CalledMesh.source("api", "denylist", from: "n2"), 40, CallResult(.request, status: 404))
    }
    #expect(mesh.problems.map(\.service) == ["default/api"])
  }

  @Test func `a gateway that begins to redirect all requests has lost their successes`() {
    var entry = CalledMesh.source("gateway", "api")
    var mesh = calm(entry)
    entry.called = .nowhere
    mesh.steps(3) { $0.call(entry, 40, CallResult(.request, status: 301)) }
    #expect(mesh.problems.map(\.service) == ["default/gateway"])
  }

  @Test(arguments: ["api", "batch"]) func `an error follows only from services whose calls lead to the failing ones`(
    caller: String
  ) {
    let sources = [api, CalledMesh.source("api", "stock"), CalledMesh.source("batch", "stock")]
    var mesh = CalledMesh()
    mesh.steps(3) { for source in sources { $0.call(source, 40, source.caller.name == caller ? failed : CalledMesh.ok) } }
    #expect(mesh.errors.map { $0.follows(0, at: ["default/web"]) } == [caller == "api"])
    #expect(mesh.errors.map { $0.follows(0, at: ["default/stock"]) } == [true])
  }

  @Test func `a problem ends with the replica that it is about`() {
    var mesh = CalledMesh()
    mesh.steps(2) { $0.call(api, 40, failed) }
    #expect(mesh.problems.count == 1)
    mesh.goneReplicas = ["default/api@n2"]
    #expect(mesh.texts == [])
  }

  @Test func `a rare fault is the cause if the failed requests end there`() {
    let store = CalledMesh.source("api", "store", from: "n2", to: "n3")
    var mesh = calm(api, store)
    mesh.steps(3) {
      $0.call(api, 36)
      $0.call(api, 4, failed)
      $0.call(store, 4_000)
      $0.call(store, 4, failed)
      $0.follow((api, 500, 9), (store, 500, 7))
    }
    #expect(mesh.problems.map(\.service) == ["default/store"] && mesh.problems.first?.level == .failing)
  }

  @Test func `a fault that fails calls in two ways is the cause, though neither explains half of the failures`() {
    let store = CalledMesh.source("api", "store", from: "n2", to: "n3")
    var mesh = calm(api, store)
    mesh.steps(3) {
      $0.call(api, 10)
      $0.call(api, 30, failed)
      $0.call(store, 12)
      $0.call(store, 14, failed)
      $0.call(store, 14, CallResult(.request, status: 503, flags: .noHealthyUpstream))
      $0.follow((api, 500, 9), (store, 500, 7))
    }
    #expect(Set(mesh.problems.map(\.service)) == ["default/store"])
  }

  @Test(arguments: 0...5) func `timed out requests whose calls still run do not outvote the others`(unfinished: Int) {
    let store = CalledMesh.source("api", "store", from: "n2", to: "n3")
    var mesh = calm(api, store)
    mesh.steps(4) {
      $0.call(api, 40, CallResult(.request, status: 504, flags: .upstreamRequestTimeout), taking: 2_000)
      $0.call(store, 40, taking: 4_000)
    }
    for _ in unfinished..<6 { mesh.follow((api, 504, 2_000), (store, 200, 4_000)) }
    for _ in 0..<unfinished { mesh.follow((api, 504, 2_000)) }
    #expect(mesh.problems.map(\.service) == ["default/store"])
  }

  @Test(arguments: UInt64(1)...20) func `a steady fault that retries hide stays reported, whenever it began`(atFirst: UInt64) {
    let retried = CallResult(.retriedAttempt, status: 503)
    var mesh = calm(api)
    mesh.steps(1) {
      $0.call(api, 40)
      $0.call(api, atFirst, retried)
    }
    var isReported: [Bool] = []
    for _ in 0..<5 {
      mesh.steps(1) { _ in }
      for _ in 0..<10 {
        mesh.call(api, 4)
        mesh.call(api, 5, retried)
        isReported.append(!mesh.problems.isEmpty)
      }
    }
    let sinceFirstReport = isReported.drop { !$0 }
    #expect(!sinceFirstReport.isEmpty && !sinceFirstReport.contains(false))
  }

  @Test func `a request that two dependencies have failed is blamed on neither`() {
    let dependencies = ["db", "tracker"].map { CalledMesh.source("api", $0, from: "n2", to: "n3") }
    var mesh = calm(api, dependencies[0], dependencies[1])
    mesh.steps(3) {
      for source in [api] + dependencies { $0.call(source, 40, failed) }
      $0.follow((api, 500, 9), (dependencies[0], 500, 2), (dependencies[1], 500, 2))
    }
    #expect(mesh.problems.map(\.service) == ["default/db", "default/tracker", "default/api"])
  }

  @Test func `new 4xx that begin with a change need no lost successes`() {
    let entry = CalledMesh.source("gateway", "api")
    var mesh = calm(entry)
    let time = mesh.now + 10_000
    mesh.steps(3) {
      $0.call(entry, 40)
      $0.call(entry, 20, CallResult(.request, status: 404))
    }
    #expect(mesh.texts == [])
    mesh.changes = [MeshHealth.Facts.Change(revision: 3, time: time)]
    #expect(mesh.problems.map(\.service) == ["default/api"] && mesh.problems.first?.level == .atRisk)
  }

  @Test func `a cold start does not become usual`() {
    var mesh = CalledMesh()
    for (steps, time) in [(1, 3_000.0), (4, 50), (3, 3_000)] { mesh.steps(steps) { $0.call(api, 20, taking: time) } }
    #expect(mesh.problems.map(\.code) == [.serviceSlow])
  }

  @Test func `the only replica of a route is not to be withdrawn`() {
    var mesh = CalledMesh()
    mesh.steps(3) {
      $0.call(CalledMesh.source("web", "api", replica: "api-1", route: "writes"), 20, failed)
      $0.call(CalledMesh.source("web", "api", replica: "api-2", route: "reads"), 20)
    }
    #expect(mesh.problems.map(\.remedy) == ["to see such calls: mesh-node explain --latest api"])
  }

  @Test func `a scan of a gateway is no fault`() {
    let entry = CalledMesh.source("gateway", "api")
    var mesh = calm(entry)
    mesh.steps(3) {
      $0.call(entry, 40)
      $0.call(entry, 400, CallResult(.request, status: 404))
    }
    #expect(mesh.texts == [])
  }

  @Test func `long polls that were always so are usual, also beside quick calls`() {
    var mesh = CalledMesh()
    for step in 0..<20 {
      mesh.steps(1) {
        $0.call(api, 200)
        $0.call(api, 6, left, taking: 700)
        if step > 0 { $0.call(api, 50, CallResult(.waiting), taking: 10_001) }
        if step > 1 { $0.call(api, 34, taking: 20_000) }
      }
      #expect(mesh.texts == [], "\(step)")
    }
  }

  @Test func `requests that wait are a problem where they did not before`() {
    var mesh = calm(api)
    mesh.steps(2) { _ in }
    mesh.steps(1) { $0.call(api, 40, CallResult(.waiting), taking: 15_000) }
    #expect(mesh.texts == ["api is slow: 40 of 40 requests have had no response for 10 s"])
  }

  @Test func `a hang keeps its start while the same requests wait`() throws {
    var mesh = calm(api)
    mesh.steps(2) { _ in }
    mesh.steps(1) { $0.call(api, 40, CallResult(.waiting), taking: 15_000) }
    let since = try #require(mesh.problems.first?.since)
    for time in [25_000.0, 35_000, 45_000] { mesh.steps(1) { $0.call(api, 40, CallResult(.waiting), taking: time) } }
    #expect(mesh.problems.map(\.since) == [since])
  }

  @Test func `a pair with few and slow calls that falls silent is a problem`() {
    var mesh = CalledMesh()
    mesh.steps(4) { $0.call(api, 3, taking: 4_000) }
    mesh.steps(3) { _ in }
    mesh.steps(1) {
      $0.call(api, 7, CallResult(.waiting), taking: 15_000)
      $0.call(api, 3, CallResult(.waiting), taking: 35_000)
    }
    #expect(mesh.problems.map(\.service) == ["default/api"])
  }

  @Test func `a caller whose node names no replicas is not blamed for one`() {
    var old = CalledMesh.source("cron", "api")
    old.replica = ""
    var mesh = CalledMesh()
    mesh.steps(4) {
      $0.call(CalledMesh.source("web", "api", replica: "api-1"), 20)
      $0.call(CalledMesh.source("web", "api", replica: "api-2"), 20, failed)
      $0.call(old, 10)
      $0.call(old, 10, failed)
    }
    #expect(mesh.problems.map(\.workloads) == [["default/api-2@n2"]])
  }

  @Test(arguments: [UInt64(3), 50]) func `the deepest slow service is the cause, at any rate and for as long as it is slow`(
    count: UInt64
  ) {
    let chain = [("web", "cart"), ("cart", "pricing"), ("pricing", "stock")].map {
      CalledMesh.source($0, $1, from: "n-\($0)", to: "n-\($1)")
    }
    var mesh = calm(chain[0], chain[1], chain[2], each: count)
    for steps in [3, 100] {
      mesh.steps(steps) { for source in chain { $0.call(source, count, taking: 6_000) } }
      mesh.requests = []
      #expect(mesh.problems.map(\.service) == ["default/stock", "default/pricing", "default/cart"])
      mesh.follow((chain[0], 200, 6_002), (chain[1], 200, 6_001), (chain[2], 200, 6_000))
      #expect(mesh.problems.map(\.service) == ["default/stock"] && mesh.problems.first?.consequences.count == 2)
    }
  }

  @Test func `requests that a route sends to the wrong service have lost their successes`() {
    let (site, entry) = (CalledMesh.source("gateway", "site"), CalledMesh.source("gateway", "api"))
    var mesh = calm(site, entry)
    mesh.steps(3) {
      $0.call(site, 40)
      $0.call(site, 40, CallResult(.request, status: 404))
    }
    #expect(mesh.problems.map(\.service) == ["default/site"] && mesh.problems.first?.level == .failing)
  }

  @Test(arguments: [false, true]) func `inner 4xx are a warning, which comes before the error of their caller`(fails: Bool) {
    let cache = CalledMesh.source("api", "cache", from: "n2")
    var mesh = calm(api, cache)
    mesh.steps(3) {
      $0.call(api, 40, fails ? failed : CalledMesh.ok)
      $0.call(cache, 40, CallResult(.request, status: 404))
    }
    #expect(mesh.problems.map(\.service) == ["default/cache"] + (fails ? ["default/api"] : []))
    #expect(mesh.problems.first?.level == .atRisk)
  }

  @Test(arguments: ["locked", "full", "one-way", "harmless"]) func `a TCP dependency comes first, is named or is left alone`(
    kind: String
  ) {
    let database = CalledMesh.source("api", "db", from: "n2")
    let used = CallResult(.connectionUsed, status: kind == "one-way" ? 0 : 200)
    var mesh = CalledMesh()
    for isLater in [false, true] {
      mesh.steps(4) {
        $0.call(api, 40, isLater && kind != "harmless" ? failed : CalledMesh.ok, taking: 2_000)
        $0.call(database, 4, used, taking: 0)
        if isLater, kind != "full" { $0.call(database, 5, CallResult(.roundTrip), taking: 4_000) }
      }
    }
    let expected = ["harmless": [], "locked": ["default/db", "default/api"]][kind] ?? ["default/api"]
    #expect(mesh.problems.map(\.service) == expected)
    #expect(kind != "full" || mesh.problems.first?.unjudged == ["default/db"])
  }

  @Test func `four failures in a hundred give a steady line after a long good time`() {
    var mesh = CalledMesh()
    mesh.steps(90) { $0.call(api, 45) }
    for step in 0..<40 {
      mesh.steps(1) {
        $0.call(api, 43)
        $0.call(api, [2, 1, 3, 1][step % 4], failed)
      }
      #expect(step < 1 || mesh.problems.count == 1, "\(step)")
    }
  }

  @Test(arguments: [(UInt64(0), UInt64(60)), (40, 15)])
  func `a crawler raises nothing at any depth, also when users leave`(crawledBefore: UInt64, usersAfter: UInt64) {
    var mesh = CalledMesh()
    for (users, crawled) in [(60, crawledBefore), (usersAfter, 40)] {
      mesh.steps(5) {
        for source in [CalledMesh.source("gateway", "web"), api] {
          $0.call(source, users)
          $0.call(source, crawled, CallResult(.request, status: 404))
        }
      }
    }
    #expect(mesh.texts == [])
  }

  @Test func `a caller that multiplies the traffic is named`() {
    var mesh = calm(api)
    mesh.steps(3) {
      $0.call(api, 40, taking: 3_000)
      $0.call(CalledMesh.source("job", "api"), 360, taking: 3_000)
    }
    #expect(mesh.texts.first?.hasSuffix("calls a second instead of 4, most from job") == true, "\(mesh.texts)")
  }

  @Test func `a cause fails as often as its consequence, and the larger fault is first`() {
    let avatar = CalledMesh.source("profile", "avatar", from: "n2", to: "n3")
    var mesh = CalledMesh()
    mesh.steps(3) {
      $0.call(CalledMesh.source("web", "profile"), 40, failed)
      $0.call(avatar, 12, failed)
      $0.call(avatar, 28)
    }
    #expect(mesh.problems.map(\.service) == ["default/profile", "default/avatar"])
  }

  @Test func `failures behind retries are a warning`() {
    var mesh = calm(api)
    mesh.steps(3) {
      $0.call(api, 50, CallResult(.retriedAttempt, status: 503))
      $0.call(api, 40)
    }
    #expect(
      mesh.problems.map(\.level) == [.atRisk]
        && mesh.texts.first?.contains("retries turn 120 requests into 270 attempts") == true)
  }

  @Test func `what the far node has answered in time is late by the network`() {
    var mesh = calm(api)
    mesh.steps(2) { $0.call(api, 40, left, taking: 3_000, there: 10) }
    #expect(
      mesh.problems.map(\.code) == [.networkFailing] && mesh.problems.first?.networkLink == NodeLink(from: "n1", to: "n2"))
  }

  @Test func `calls that the mesh has refused are not blamed on the service`() {
    var mesh = calm(api)
    mesh.steps(3) { $0.call(api, 40, CallResult(.request, status: 503, cause: .refusedByMesh)) }
    #expect(mesh.texts == [])
  }

  @Test func `a steady share of failures at a low rate does not flicker`() {
    var (mesh, random) = (CalledMesh(), SeededGenerator(seed: 1))
    for step in 0..<100 {
      let failures = UInt64((0..<20).count { _ in random.chance(0.2) })
      mesh.steps(1) {
        $0.call(api, failures, failed)
        $0.call(api, 20 - failures)
      }
      #expect(step < 2 || mesh.problems.map(\.level) == [.failing], "\(step)")
    }
  }

  @Test func `beyond the limit of rows, calls lose their way and keep their number`() {
    var facts = CallDetails(step: 1)
    for number in 0..<(InspectionLimits.factRowsMax + 100) {
      facts.add(CalledMesh.source("web", "api", replica: "\(number)"), failed, DurationCounts([1]), start: 10_000)
    }
    let told = facts.breakdown(of: ["default/api"], nodeCount: 1_000, elapsed: 1)
    #expect(told.rows.count == 1 && told.sums { $0.called.name }["api"]?.failures == UInt64(InspectionLimits.factRowsMax + 100))
  }

  @Test func `a path is counted apart from its second failure on, without its values`() {
    var paths = FailingPaths()
    func name(_ path: String, hasFailed: Bool) -> String {
      let bytes = Array("GET\(path)".utf8)
      return paths.name(of: FlowID(index: 0), bytes.span, method: 0..<3, path: 3..<bytes.count, hasFailed: hasFailed, at: .zero)
        .text
    }
    #expect(name("/items/1234", hasFailed: true) == "")
    #expect(name("/items/77", hasFailed: false) == "GET /items/{*}" && name("/", hasFailed: false) == FailingPaths.others)
    paths.forgetRecovered(at: .zero + TelemetryLimits.failingPathMemory)
    #expect(!paths.mayWatch(FlowID(index: 0)))
  }
}
