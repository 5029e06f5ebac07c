import Primitives

/// Weighted turns: each member's next turn is due 1/weight after its last, and the earliest goes first (Envoy's EDF scheduler).
/// After any number of picks each member has had its share but for one or two.
struct EDFScheduler {
  private struct Turn: Comparable {
    var deadline: Double
    var member: Int

    static func < (a: Turn, b: Turn) -> Bool { (a.deadline, a.member) < (b.deadline, b.member) }
  }
  private var heap: Heap<Turn>
  private let weights: [Double]

  /// - Parameter random: places the first turns within their period, so that workers do not march in step.
  init(weights: [UInt64], random: inout SeededGenerator) {
    self.weights = weights.map { Double(max(1, $0)) }
    heap = Heap(self.weights.enumerated().map { member, weight in Turn(deadline: random.unit() / weight, member: member) })
  }

  /// The member whose turn it is; there must be one.
  mutating func next() -> Int {
    heap.updateFirst { turn in
      turn.deadline += 1 / weights[turn.member]
      return turn.member
    }
  }
}
