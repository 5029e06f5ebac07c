import Primitives
import Telemetry

/// A part of the calls to a service: those of some replicas, of a version, on a route, and so on.
struct FaultScope: Hashable, Sendable {
  /// The dimensions of a scope, in order of preference when several describe the same calls.
  enum Dimension: Int, CaseIterable, Sendable {
    case replica, version, node, route, path, caller, callersNode, link

    /// The source's value in this dimension; empty if it is unknown.
    func value(of source: CallSource) -> String {
      switch self {
      case .replica: source.toNode.isEmpty || source.replica.isEmpty ? source.replica : "\(source.replica) on \(source.toNode)"
      case .version: source.version
      case .node: source.toNode
      case .route: source.route
      case .path: source.path
      case .caller: source.caller.namespace == source.called.namespace ? source.caller.name : source.caller.id
      case .callersNode: source.fromNode
      case .link: source.fromNode.isEmpty || source.toNode.isEmpty ? "" : "\(source.fromNode) to \(source.toNode)"
      }
    }

    /// Whether all values of this dimension get the same kinds of request, and so should respond alike.
    var isOfServers: Bool { [.replica, .version, .node, .link].contains(self) }
  }

  let dimension: Dimension
  let values: Set<String>
  /// The number of the dimension's other values.
  let otherCount: Int
  private let inside: Tally
  private let score: Double

  /// The minimum ratio of failure rates inside and outside a scope. Statistical significance alone is not enough.
  static let contrast: Double = 4

  func contains(_ source: CallSource) -> Bool { values.contains(dimension.value(of: source)) }

  /// A call with an empty value in the scope's dimension may lie on either side, so it is neither contained nor excluded.
  func excludes(_ source: CallSource) -> Bool { !contains(source) && !dimension.value(of: source).isEmpty }
}

extension FaultScope {
  /// Locates the present failures. A minute's failures may be too few for that, however long the fault lasts. The older failures
  /// then locate it, provided that the present ones lie in the same scope.
  init?(of rows: [JudgedRow]) {
    func scope(in periods: Range<Int>) -> FaultScope? { FaultScope(explaining: rows.map { ($0.source, $0.tally(periods)) }) }
    let present: Range<Int> = rows.present
    guard let found = scope(in: present) ?? scope(in: 0..<CallBreakdown.Row.periodCount) else { return nil }
    let inside: Tally = rows.filter { found.contains($0.source) }.tally(present)
    let outside: Tally = rows.filter { found.excludes($0.source) }.tally(present)
    guard inside.failures > 0, outside.requests > 0, inside.share >= Self.contrast * outside.share else { return nil }
    self = found
  }

  /// Finds the smallest scope that explains the failures; nil if the failures are spread over all calls.
  ///
  /// The values of each dimension are split into a worse and a better group. A split's score is the evidence that the two
  /// groups differ, minus the logarithm of the number of possible splits of that size (minimum description length). So one
  /// failing node is a better explanation than the three replicas on that node.
  private init?(explaining calls: [(source: CallSource, tally: Tally)]) {
    let splits = Dimension.allCases.compactMap { Self.bestSplit(of: calls, by: $0) }
    guard let best = splits.max(by: { $0.score < $1.score }), best.score >= Tally.notableEvidence else { return nil }
    self = splits.filter { $0.inside == best.inside }.min { $0.values.count < $1.values.count } ?? best
  }

  private static func bestSplit(of calls: [(source: CallSource, tally: Tally)], by dimension: Dimension) -> FaultScope? {
    var tallies: [String: Tally] = [:]
    for call in calls where call.tally != Tally() {
      tallies[dimension.value(of: call.source), default: Tally()].add(call.tally)
    }
    // Calls whose value is unknown belong to neither group.
    tallies[""] = nil
    // The values with the highest failure rate come first.
    let sorted = tallies.sorted { a, b in a.value.share != b.value.share ? a.value.share > b.value.share : a.key < b.key }
    let all = tallies.values.reduce(into: Tally()) { $0.add($1) }
    var inside = Tally()
    var logOfPossibleSplits = 0.0
    var best: (count: Int, inside: Tally, score: Double)?
    for (index, (value, tally)) in sorted.dropLast().enumerated() {
      guard tally.failures > 0, value != FailingPaths.others else { break }
      inside.add(tally)
      logOfPossibleSplits += Tally.logarithm(Double(sorted.count - index)) - Tally.logarithm(Double(index + 1))
      let outside = Tally(requests: all.requests - inside.requests, failures: all.failures - inside.failures)
      let score = inside.evidence(beside: outside) - logOfPossibleSplits
      if inside.share >= contrast * outside.share, score > (best?.score ?? 0) { best = (index + 1, inside, score) }
    }
    return best.map { count, inside, score in
      FaultScope(
        dimension: dimension, values: Set(sorted.prefix(count).map(\.key)), otherCount: sorted.count - count, inside: inside,
        score: score)
    }
  }
}
