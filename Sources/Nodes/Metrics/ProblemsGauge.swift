import AdminProtocol
import Primitives
import Problems
import Telemetry

/// Makes `mesh_problems`.
struct ProblemsGauge {
  /// Each series becomes an alert, and an outage may hit thousands of services. Further problems are counted as `other`.
  static let namedMax: Int = 100
  /// The most node names in one label value, which has to fit into an alert's summary.
  private static let nodesMax: Int = 4

  private var counts: [[String]: Double] = [:]

  mutating func add(_ problem: Problem, of node: String) {
    let level = problem.severity == .warning ? "warning" : "error"
    add(code: problem.code.rawValue, level: level, service: "", nodes: problem.scope == .node ? [node] : [])
  }

  mutating func add(_ problem: ProblemInfo) {
    add(code: problem.code, level: problem.level, service: problem.service ?? "", nodes: problem.nodes ?? [])
  }

  private mutating func add(code: String, level: String, service: String, nodes: [String]) {
    let names = Set(nodes).sorted()
    let shown: [String] = names.prefix(Self.nodesMax) + (names.count > Self.nodesMax ? ["other"] : [])
    let labels = [code, level, service, shown.joined(separator: ",")]
    let hasRoom = counts.count < Self.namedMax || counts[labels] != nil
    counts[hasRoom ? labels : [code, level, "other", "other"], default: 0] += 1
  }

  var series: [([String], Double)] { counts.sorted { $0.key.lexicographicallyPrecedes($1.key) }.map { ($0.key, $0.value) } }

  var family: MetricFamily { MetricFamily(\.meshProblems, series) }
}
