import Primitives
import Telemetry
import Traffic

@testable import Inspection

/// Nodes that count calls step by step, and what `top` makes of their reports.
struct CalledMesh {
  static let ok = CallResult(.request, status: 200)

  private var nodes: [String: CallDetails] = [:]
  private var series: CallSeries<ServiceCall>
  var requests: [SeenRequest] = []
  var links = LinkStates()
  var refusals: [RecentRefusal] = []
  var changes: [MeshHealth.Facts.Change] = []
  var goneReplicas: Set<String> = []
  var now: UInt64 { series.step * 10_000 }

  init(step: UInt64 = 100_000) { series = CallSeries(step: step) }

  /// Keeps the records of one request, whose calls begin in this order. A 504 is a route's timeout.
  mutating func follow(_ calls: (source: CallSource, status: UInt16, milliseconds: UInt64)...) {
    let id = "request-\(requests.count)"
    for (depth, call) in calls.enumerated() {
      for (side, node) in [(PastRequest.Side.caller, call.source.fromNode), (.workload, call.source.toNode)] {
        var request = PastRequest(
          id: id, side: side, protocol: "http", began: now * 1000 + UInt64(depth), duration: call.milliseconds * 1000,
          source: call.source.caller.id, revision: 1)
        request.service = call.source.called.id
        request.workload = "default/\(call.source.replica)"
        request.status = call.status
        request.flags = call.status == 504 ? "UT" : "-"
        request.details = "via_upstream"
        requests.append(SeenRequest(request, on: node))
      }
    }
  }

  static func source(
    _ caller: String, _ called: String, replica: String = "", from: String = "n1", to: String = "n2", version: String = "v1",
    route: String = "", path: String = ""
  ) -> CallSource {
    var way = CallPath()
    (way.fromNode, way.toNode, way.replica, way.route, way.path) = (from, to, replica.isEmpty ? called : replica, route, path)
    let party = CallParty(caller.hasPrefix("gateway") ? .gateway : .service, namespace: "default", name: caller)
    return CallSource(ServiceCall(party, to: CallParty(id: "default/\(called)"), version: version), way)
  }

  /// - Parameter there: the milliseconds that the far node has seen, if not the same.
  mutating func call(
    _ source: CallSource, _ count: UInt64, _ result: CallResult = ok, taking time: Double = 7, there: Double? = nil
  ) {
    guard count > 0 else { return }
    func durations(_ time: Double) -> DurationCounts {
      DurationCounts(RequestMetrics.durationScale.shownBounds.filter { $0 < time }.map { _ in 0 } + [count])
    }
    var far = source
    far.isReceived = true
    let (fresh, start) = (CallDetails(step: series.step), now - UInt64(time))
    nodes[source.fromNode, default: fresh].add(source, result, durations(time), start: start)
    nodes[source.toNode, default: fresh].add(far, result, durations(there ?? time), start: start)
    series.add(CallNumbers(requests: count), to: ServiceCall(source.caller, to: source.called))
  }

  mutating func steps(_ count: Int, _ body: (inout CalledMesh) -> Void) {
    for _ in 0..<count {
      series.advance(to: series.step + 1)
      for index in nodes.indices {
        nodes.values[index].advance(to: series.step)
        nodes.values[index].forgetWaiting()
      }
      body(&self)
    }
  }

  var breakdown: CallBreakdown { breakdown(of: nodes.values.reduce(into: Suspects()) { $0.add($1.suspects) }.services) }

  func breakdown(of services: [String]) -> CallBreakdown {
    nodes.sorted { $0.key < $1.key }.reduce(into: CallBreakdown()) { sum, node in
      let bytes = node.value.breakdown(of: services, nodeCount: nodes.count, elapsed: 9).encoded
      sum.add((try? CallBreakdown(decoding: bytes)) ?? CallBreakdown(), of: node.key)
    }
  }

  private var situation: (graph: MeshGraph, calls: MeshCalls, facts: MeshHealth.Facts) {
    var (calls, series, facts) = (MeshCalls(), series, MeshHealth.Facts(now: now + 9_000))
    calls.add(series.recent(elapsed: 9), series.names, at: facts.now)
    facts.breakdown = breakdown
    facts.failedRequests = requests
    facts.links = links
    facts.refusals = refusals
    facts.changes = changes
    facts.goneReplicas = goneReplicas
    return (MeshGraph([], calls), calls, facts)
  }

  var evidence: HealthEvidence {
    let (graph, calls, facts) = situation
    return HealthEvidence(graph, calls, facts)
  }

  var diagnosis: Diagnosis {
    let (graph, _, facts) = situation
    return Diagnosis(facts.breakdown, CallCircumstances(graph, facts))
  }

  private var health: (graph: MeshGraph, problems: [MeshProblem]) {
    let (graph, _, facts) = situation
    return (graph, MeshHealth(graph, facts).problems)
  }

  var errors: [ActiveError] {
    let (graph, problems) = health
    return ActiveError.all(among: problems, in: graph)
  }

  var problems: [MeshProblem] { health.problems }
  var texts: [String] { problems.map(\.text) }
}
