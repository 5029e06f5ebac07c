import Primitives

/// Forwards other owners' entries. Those arriving before the next `tick` are batched, so a busier node sends fewer messages.
extension Registry {
  struct Unforwarded: Hashable, Sendable {
    var keys: Set<RegistryKey> = []
    /// The peer that sent the entries, or nil if they came from several peers.
    var sender: NodeName?
    var dueAt: Instant = .distantFuture
  }

  mutating func forwardSoon(_ changes: [RegistryChange], from peer: NodeName, at now: Instant) {
    guard peers.count > configuration.pushFanout || neighbourhood != nil else { return }
    let keys: [RegistryKey] = changes.compactMap(\.new?.key)
    // This node was only catching up, so do not forward: peers have these entries, or get them by anti-entropy.
    guard Set(keys.map(\.owner)).count <= RegistryLimits.newsOwnersMax else { return }
    unforwarded.sender = unforwarded.keys.isEmpty || unforwarded.sender == peer ? peer : nil
    unforwarded.keys.formUnion(keys)
    let news: [RegistryChange] = changes.filter { !isProvisional($0) }
    // Forward without delay for a while, so that a departing workload's replacement reaches every node promptly.
    if !news.allSatisfy(\.isArrival) { hurriesUntil = now + configuration.pullTimeout }
    let overload: Duration = now < hurriesUntil ? .zero : min(gracePeriod.perRound, configuration.forwardDelayMax)
    unforwarded.dueAt = min(unforwarded.dueAt, now + overload + (news.isEmpty ? configuration.provisionalDelay : .zero))
  }

  mutating func forwardWhatIsDue(at now: Instant, into effects: inout [Effect]) {
    guard now >= unforwarded.dueAt else { return }
    let due: Unforwarded = exchange(&unforwarded, with: Unforwarded())
    send(due.keys.sorted().compactMap(signedEntry), toAsManyAs: configuration.forwardFanout, except: due.sender, into: &effects)
  }

  /// Whether the entry affects no routing and will soon be replaced: a starting workload, or a node without workloads.
  private func isProvisional(_ change: RegistryChange) -> Bool {
    guard let entry = change.new else { return false }
    switch entry.content {
    case .node: return owners[entry.key.owner]?.byKey.count == 1
    case .workload(let workload): return change.old == nil && workload.health == .starting
    default: return false
    }
  }
}

extension RegistryChange {
  /// Whether this adds a node or workload, or renews a node's entry. Delaying such a change breaks nothing.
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
