/// A serial work queue shared by many policies. The namespace that has used the least time goes next, and within it the policy
/// that has used the least. So neither many policies nor expensive work give a namespace more than its share.
struct FairQueue<Item: Sendable>: Sendable {
  /// The time that each namespace or policy has used while queued. A newcomer starts at the current minimum.
  private struct Accounts {
    private var spent: [String: Duration] = [:]

    var next: String? { spent.min { ($0.value, $0.key) < ($1.value, $1.key) }?.key }

    mutating func open(_ name: String) {
      guard spent[name] == nil else { return }
      let least: Duration = spent.values.min() ?? .zero
      spent[name] = least
    }

    mutating func charge(_ time: Duration, to name: String) { spent[name]? += time }
    mutating func close(_ name: String) { spent[name] = nil }
  }

  struct Lane: Hashable {
    let namespace: String
    let policy: String
  }

  private var items: [Lane: [Item]] = [:]
  private var namespaces = Accounts()
  private var policies: [String: Accounts] = [:]

  func count(in lane: Lane) -> Int { items[lane]?.count ?? 0 }

  mutating func append(_ item: Item, to lane: Lane) {
    items[lane, default: []].append(item)
    namespaces.open(lane.namespace)
    policies[lane.namespace, default: Accounts()].open(lane.policy)
  }

  /// Removes the items of a lane that meet the condition, and returns them.
  mutating func remove(from lane: Lane, where condition: (Item) -> Bool) -> [Item] {
    guard let all = items[lane] else { return [] }
    var kept: [Item] = []
    var removed: [Item] = []
    for item in all { if condition(item) { removed.append(item) } else { kept.append(item) } }
    items[lane] = kept
    return removed
  }

  /// An empty lane is removed only when it is next due, so that it is still charged for its last item.
  mutating func next() -> (item: Item, lane: Lane)? {
    while let namespace = namespaces.next {
      guard let policy = policies[namespace]?.next else {
        policies[namespace] = nil
        namespaces.close(namespace)
        continue
      }
      let lane = Lane(namespace: namespace, policy: policy)
      if count(in: lane) > 0, let item = items[lane]?.removeFirst() { return (item, lane) }
      items[lane] = nil
      policies[namespace]?.close(policy)
    }
    return nil
  }

  mutating func charge(_ time: Duration, to lane: Lane) {
    namespaces.charge(time, to: lane.namespace)
    policies[lane.namespace]?.charge(time, to: lane.policy)
  }
}
