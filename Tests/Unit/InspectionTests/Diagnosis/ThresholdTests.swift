import Primitives
import Problems
import Testing

@testable import Inspection
@testable import Telemetry

/// For each threshold of docs/reference/diagnosis.md, a situation that `top` would misjudge without it.
@Suite struct ThresholdTests {
  private let api = CalledMesh.source("web", "api")
  private let missing = CallResult(.request, status: 404)
  private let failed = CallResult(.request, status: 500)
  private let left = CallResult(.request, flags: .downstreamConnectionTermination)

  private func problems(
    of sources: [CallSource], each count: UInt64 = 40, then fault: (inout CalledMesh) -> Void
  ) -> [MeshProblem] {
    var mesh = CalledMesh()
    mesh.steps(6) { for source in sources { $0.call(source, count) } }
    mesh.steps(4, fault)
    return mesh.problems
  }

  @Test func `new 404s of a caller that no stranger reaches are a warning, even if they are few`() {
    let found = problems(of: [api]) {
      $0.call(api, 34)
      $0.call(api, 6, missing)
    }
    #expect(found.map(\.level) == [.atRisk])
  }

  @Test func `one slow replica is named although the median of the service stays`() {
    let replicas = (1...5).map { CalledMesh.source("web", "api", replica: "api-\($0)") }
    let found = problems(of: replicas) {
      for source in replicas { $0.call(source, 40, taking: source.replica == "api-3" ? 400 : 7) }
    }
    #expect(found.map(\.workloads) == [["default/api-3@n2"]])
  }

  @Test func `no replica is blamed while all fail, some more often`() {
    let replicas = (1...2).map { CalledMesh.source("web", "api", replica: "api-\($0)") }
    let found = problems(of: replicas) {
      for (source, failures) in zip(replicas, [UInt64(400), 500]) {
        $0.call(source, failures, failed)
        $0.call(source, 1_000 - failures)
      }
    }
    #expect(found.map(\.workloads) == [[]])
  }

  /// Seven failures a minute are too few to locate, and less than 2 % of all calls.
  @Test(arguments: [6, 90]) func `a few steady failures of one replica stay reported`(calmSteps: Int) {
    let replicas = (1...2).map { CalledMesh.source("web", "api", replica: "api-\($0)") }
    var mesh = CalledMesh()
    mesh.steps(calmSteps) { for source in replicas { $0.call(source, 30) } }
    for step in 1...40 {
      let failures: UInt64 = step % 6 == 0 ? 2 : 1
      mesh.steps(1) {
        $0.call(replicas[0], failures, failed)
        $0.call(replicas[0], 30 - failures)
        $0.call(replicas[1], 30)
      }
      #expect(step < 12 || mesh.problems.map(\.workloads) == [["default/api-1@n2"]], "\(step)")
    }
  }

  @Test(arguments: [[UInt64(0), 0], [1, 1], [0, 5]])
  func `a replica is not blamed for its earlier failures`(laterFailures: [UInt64]) {
    let replicas = (1...2).map { CalledMesh.source("web", "api", replica: "api-\($0)") }
    var mesh = CalledMesh()
    for failures in [[0, 0], [30, 0], laterFailures] {
      mesh.steps(12) {
        for (source, count) in zip(replicas, failures) {
          $0.call(source, count, failed)
          $0.call(source, 30 - count)
        }
      }
    }
    #expect(!mesh.problems.flatMap(\.workloads).contains("default/api-1@n2"))
    #expect(mesh.problems.isEmpty == (laterFailures == [0, 0]))
  }

  @Test func `a service that has hung since its first call is an error`() {
    var mesh = CalledMesh()
    mesh.steps(6) { $0.call(api, 40, left, taking: 3_000) }
    #expect(mesh.problems.map(\.level) == [.failing])
  }

  @Test(arguments: [(7.0, 400.0), (80, 700), (400, 2_000)]) func `a median that has doubled is a warning`(
    before: Double, after: Double
  ) {
    var mesh = CalledMesh()
    for time in [before, after] { mesh.steps(6) { $0.call(api, 40, taking: time) } }
    #expect(mesh.problems.map(\.code) == [.serviceSlow])
  }

  @Test func `a busy host is no problem beside a short baseline`() {
    #expect(problems(of: [api]) { $0.call(api, 40, taking: 150) }.isEmpty)
  }

  @Test func `requests that hang and their callers giving up are one problem`() {
    let found = problems(of: [api]) {
      $0.call(api, 40, left, taking: 15_000)
      $0.call(api, 20, CallResult(.waiting), taking: 12_000)
    }
    #expect(found.map(\.level) == [.failing])
  }

  @Test func `a circuit breaker that a hang has opened is not to be widened`() {
    let found = problems(of: [api]) {
      $0.call(api, 2, left, taking: 30_000)
      $0.call(api, 38, CallResult(.request, status: 503, flags: .upstreamOverflow))
    }
    #expect(found.first?.text.contains("it answers none of the requests") == true)
    #expect(found.first?.remedy?.contains("limits") == false)
  }
}
