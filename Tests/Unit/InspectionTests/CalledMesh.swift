import Primitives
import Telemetry

@testable import Inspection

/// Nodes that count calls step by step, and what `top` makes of their reports.
struct CalledMesh {
  static let ok = CallResult(.request, status: 200)

  private var nodes: [String: CallDetails] = [:]
  private var series = CallSeries<ServiceCall>(step: 100_000)
  var links = LinkStates()
  var refusals: [RecentRefusal] = []
  var changes: [MeshHealth.Facts.Change] = []
  var before: [MeshProblem] = []
  var now: UInt64 { series.step * 10_000 }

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

  var breakdown: CallBreakdown {
    let services = nodes.values.reduce(into: Suspects()) { $0.add($1.suspects) }.services
    return nodes.sorted { $0.key < $1.key }.reduce(into: CallBreakdown()) { sum, node in
      let bytes = node.value.breakdown(of: services, nodeCount: nodes.count, elapsed: 9).encoded
      sum.add((try? CallBreakdown(decoding: bytes)) ?? CallBreakdown(), of: node.key)
    }
  }

  private var health: (graph: MeshGraph, problems: [MeshProblem]) {
    var (calls, series, facts) = (MeshCalls(), series, MeshHealth.Facts(now: now + 9_000))
    calls.add(series.recent(elapsed: 9), series.names, at: facts.now)
    facts.breakdown = breakdown
    facts.links = links
    facts.refusals = refusals
    facts.changes = changes
    facts.before = before
    let graph = MeshGraph([], calls)
    return (graph, MeshHealth(graph, facts).problems)
  }

  var errors: [ActiveError] {
    let (graph, problems) = health
    return ActiveError.all(among: problems, in: graph)
  }

  var problems: [MeshProblem] { health.problems }
  var texts: [String] { problems.map(\.text) }
}
