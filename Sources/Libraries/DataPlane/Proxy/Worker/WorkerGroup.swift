import Networking

/// The workers of a node, as one of them sees them. Until they have met, a worker counts as the only one.
struct WorkerGroup {
  let ownIndex: Int
  private(set) var members: [LoopBound<Worker>] = []

  init(ownIndex: Int) { self.ownIndex = ownIndex }

  /// The number of workers among which the node's limits are divided.
  var count: Int { max(1, members.count) }

  func member(_ index: Int) -> LoopBound<Worker>? { members.indices.contains(index) ? members[index] : nil }

  mutating func meet(_ workers: [LoopBound<Worker>]) {
    assert(workers.indices.contains(ownIndex), "a worker is a member of its own group")
    members = workers
  }

  /// The workers hold each other strongly, so each has to leave the group before it can be freed.
  mutating func leave() { members = [] }
}
