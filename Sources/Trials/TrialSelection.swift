import Consensus
import Primitives

/// The trial nodes and their baseline, chosen by the nodes' recent requests.
public struct TrialSelection: Sendable {
  public struct Refusal: Error, Hashable, Sendable {
    public let reason: String
  }

  let lives: [NodeName: UInt64]
  let baseline: [NodeName: UInt64]

  package init(lives: [NodeName: UInt64], baseline: [NodeName: UInt64]) {
    self.lives = lives
    self.baseline = baseline
  }

  /// - Parameters:
  ///   - named: the operator's choice; empty: a tenth of the nodes that the change concerns.
  ///   - answers: to `TrialQuestion(about:)`.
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
    let others = answers.filter { !chosen.contains($0.key) }.sorted { a, b in
      (b.value.concerned, b.value.allRequests, a.key) < (a.value.concerned, a.value.allRequests, b.key)
    }
    baseline = Dictionary(
      uniqueKeysWithValues: others.prefix(TrialLimits.baselineNodesMax).map { ($0.key, $0.value.concerned) })
  }

  /// A tenth for each side that has traffic, so that a change of routes and policies is tried at both ends.
  private static func choose(among answers: [NodeName: TrialAnswer], _ control: ControlState) -> Set<NodeName> {
    var chosen: Set<NodeName> = []
    for side in TrialPair.Side.allCases {
      let requests = answers.mapValues { $0.requests(at: side) }.filter { $0.value > 0 }
      guard !requests.isEmpty else { continue }
      let median = requests.values.sorted()[requests.count / 2]
      // A quiet node gives no evidence and the busiest does the most harm. A worker node could vouch for any change, and the
      // cluster should not lose a role or a voter to one.
      func rank(_ node: NodeName, _ count: UInt64) -> (Int, Int, Int, Int, UInt64, NodeName) {
        (
          count < median / 2 ? 1 : 0, control.rights.isWorker(node) ? 1 : 0,
          control.roles[.configuration].holder == node ? 2 : control.roles[.discovery].holder == node ? 1 : 0,
          control.configuration.isVoter(node) ? 1 : 0, max(count, median) - min(count, median), node
        )
      }
      let missing = max(1, requests.count / 10) - chosen.count { requests[$0] != nil }
      let ranked = requests.filter { !chosen.contains($0.key) }.sorted { rank($0.key, $0.value) < rank($1.key, $1.value) }
      chosen.formUnion(ranked.prefix(max(0, min(missing, TrialLimits.nodesMax - chosen.count))).map(\.key))
    }
    return chosen
  }
}

extension TrialAnswer {
  /// Bounded, so that the sums over all nodes cannot overflow.
  fileprivate func requests(at side: TrialPair.Side) -> UInt64 {
    min(1 << 40, requests.dropFirst(Int(side.rawValue)).first ?? 0)
  }

  fileprivate var concerned: UInt64 { TrialPair.Side.allCases.reduce(0) { $0 + requests(at: $1) } }
}
