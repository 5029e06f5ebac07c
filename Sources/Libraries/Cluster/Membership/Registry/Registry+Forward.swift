import Primitives

/// Passes the rows of other owners on. Those that arrive before the next `tick` share their messages, so that a node sends the fewer
/// the busier it is.
extension Registry {
  struct Unforwarded: Hashable, Sendable {
    var keys: Set<RowKey> = []
    /// Nil where they came from several peers.
    var sender: NodeName?
    var dueAt: Instant = .distantFuture
  }

  mutating func forwardSoon(_ changes: [RowChange], from peer: NodeName, at now: Instant) {
    guard peers.count > configuration.pushFanout || neighbourhood != nil else { return }
    let keys: [RowKey] = changes.compactMap(\.new?.key)
    // This node was behind: its peers have these rows, or find them by comparing.
    guard Set(keys.map(\.owner)).count <= RegistryLimits.newsOwnersMax else { return }
    unforwarded.sender = unforwarded.keys.isEmpty || unforwarded.sender == peer ? peer : nil
    unforwarded.keys.formUnion(keys)
    let news: [RowChange] = changes.filter { !isProvisional($0) }
    // The workload that replaces one which goes must not be late anywhere.
    if !news.allSatisfy(\.isArrival) { hurriesUntil = now + configuration.pullTimeout }
    let overload: Duration = now < hurriesUntil ? .zero : min(gracePeriod.perRound, configuration.forwardDelayMax)
    unforwarded.dueAt = min(unforwarded.dueAt, now + overload + (news.isEmpty ? configuration.provisionalDelay : .zero))
  }

  mutating func forwardWhatIsDue(at now: Instant, into effects: inout [Effect]) {
    guard now >= unforwarded.dueAt else { return }
    let due: Unforwarded = exchange(&unforwarded, with: Unforwarded())
    send(due.keys.sorted().compactMap(signedRow), toAsManyAs: configuration.forwardFanout, except: due.sender, into: &effects)
  }

  /// No request is routed by it, and its owner is about to replace it: a workload that starts, or a node without any.
  private func isProvisional(_ change: RowChange) -> Bool {
    guard let row = change.new else { return false }
    switch row.content {
    case .node: return owners[row.key.owner]?.rows.count == 1
    case .workload(let workload): return change.old == nil && workload.health == .starting
    default: return false
    }
  }
}

extension RowChange {
  /// A node or a workload comes, or a node renews its row: nothing fails while that is not known.
  public var isArrival: Bool {
    switch (old?.content, new?.content) {
    case (nil, .node?), (nil, .workload?): true
    case (.workload(let before)?, .workload?): before.health == .starting
    case (.node(let before)?, .node(let after)?):
      before.unreachableFrom == after.unreachableFrom && before.meshPort == after.meshPort
    default: false
    }
  }
}
