import Consensus
import Inspection
import Primitives

/// The trial nodes and their baseline, chosen by the nodes' recent requests.
public struct TrialSelection: Sendable {
  public struct Refusal: Error, Hashable, Sendable {
    public let reason: String
  }

  let lives: [NodeName: UInt64]
  let baseline: [NodeName: UInt64]
  /// The affected caller-service pairs that no trial node has seen.
  private(set) var uncovered: [TrialPair] = []

  package init(lives: [NodeName: UInt64], baseline: [NodeName: UInt64]) {
    self.lives = lives
    self.baseline = baseline
  }

  /// - Parameters:
  ///   - named: the trial nodes that the operator chose. If empty, nodes are chosen to cover every pair that the change concerns.
  ///   - answers: each node's answer to `TrialQuestion(about:)`.
  public init(named: [NodeName], among answers: [NodeName: TrialAnswer], _ control: ControlState) throws(Refusal) {
    for node in named {
      guard let answer = answers[node] else {
        throw Refusal(reason: "\(node) is no member that answers; see: mesh-node members")
      }
      if let trouble = answer.trouble { throw Refusal(reason: "\(node) is not ready: \(trouble)") }
    }
    let chosen = named.isEmpty ? Self.choose(among: answers.filter { $0.value.trouble == nil }, control) : Set(named)
    guard !chosen.isEmpty else {
      throw Refusal(
        reason:
          "no ready node has had a request that the change concerns in the last ten minutes, so it could not be analyzed; "
          + "send some, or name the nodes that will get them with --trial-nodes")
    }
    guard chosen.count <= TrialLimits.nodesMax else {
      throw Refusal(reason: "a trial has at most \(TrialLimits.nodesMax) nodes")
    }
    lives = answers.filter { chosen.contains($0.key) }.mapValues(\.life)
    let covered = Set(chosen.flatMap { answers[$0]?.pairs ?? [] }.map(\.pair))
    uncovered = Set(answers.values.flatMap { $0.pairs ?? [] }.map(\.pair)).subtracting(covered).sorted()
    // The busiest nodes come first, and ties are broken by name.
    let others = answers.filter { !chosen.contains($0.key) }.sorted { a, b in
      (b.value.concerned, b.value.allRequests, a.key) < (a.value.concerned, a.value.allRequests, b.key)
    }
    baseline = Dictionary(
      uniqueKeysWithValues: others.prefix(TrialLimits.baselineNodesMax).map { ($0.key, $0.value.concerned) })
  }

  /// Chooses nodes that cover all pairs, and for each side at least a tenth of the nodes with traffic.
  private static func choose(among answers: [NodeName: TrialAnswer], _ control: ControlState) -> Set<NodeName> {
    var chosen = cover(answers, preferring: ranked(answers.mapValues(\.concerned), control))
    for side in TrialPair.Side.allCases {
      let nodes = ranked(answers.mapValues { $0.requests(at: side) }, control)
      let missing = max(1, nodes.count / 10) - nodes.count(where: chosen.contains)
      chosen.formUnion(nodes.filter { !chosen.contains($0) }.prefix(max(0, min(missing, TrialLimits.nodesMax - chosen.count))))
    }
    return chosen
  }

  /// Greedy set cover: repeatedly picks the node with the most uncovered pairs.
  private static func cover(_ answers: [NodeName: TrialAnswer], preferring nodes: [NodeName]) -> Set<NodeName> {
    var mostRequests: [TrialPair: UInt64] = [:]
    for count in answers.values.flatMap({ $0.pairs ?? [] }) {
      mostRequests[count.pair] = max(mostRequests[count.pair] ?? 0, count.tally.requests)
    }
    // A node covers a pair only if it sees that pair often enough to exercise it during the trial.
    var uncoveredByNode = nodes.map { node in
      Set((answers[node]?.pairs ?? []).filter { $0.tally.requests >= (mostRequests[$0.pair] ?? 0) / 4 }.map(\.pair))
    }
    var chosen: Set<NodeName> = []
    while chosen.count < TrialLimits.nodesMax,
      let best = uncoveredByNode.indices.max(by: { uncoveredByNode[$0].count < uncoveredByNode[$1].count }),
      case let taken = uncoveredByNode[best], !taken.isEmpty
    {
      chosen.insert(nodes[best])
      for index in uncoveredByNode.indices where !uncoveredByNode[index].isEmpty { uncoveredByNode[index].subtract(taken) }
    }
    return chosen
  }

  /// Ranks the nodes that have requests. A quiet node gives no evidence and the busiest does the most harm. A worker node could
  /// vouch for any change, and a bad change should not cost a role holder or a voter.
  private static func ranked(_ all: [NodeName: UInt64], _ control: ControlState) -> [NodeName] {
    let requests = all.filter { $0.value > 0 }
    guard !requests.isEmpty else { return [] }
    let median = requests.values.sorted()[requests.count / 2]
    func rank(_ node: NodeName, _ count: UInt64) -> (Int, Int, Int, Int, UInt64, NodeName) {
      let quiet = count < median / 2 ? 1 : 0
      let worker = control.rights.isWorker(node) ? 1 : 0
      let role =
        if control.roles[.configuration].holder == node { 2 } else if control.roles[.discovery].holder == node { 1 } else { 0 }
      let voter = control.configuration.isVoter(node) ? 1 : 0
      let distanceFromMedian = max(count, median) - min(count, median)
      return (quiet, worker, role, voter, distanceFromMedian, node)
    }
    return requests.sorted { rank($0.key, $0.value) < rank($1.key, $1.value) }.map(\.key)
  }
}

extension TrialAnswer {
  /// The recent requests in the trial's scope at one side, capped so that the sums over all nodes cannot overflow.
  fileprivate func requests(at side: TrialPair.Side) -> UInt64 {
    min(1 << 40, requests.dropFirst(Int(side.rawValue)).first ?? 0)
  }

  fileprivate var concerned: UInt64 { TrialPair.Side.allCases.reduce(0) { $0 + requests(at: $1) } }
}
