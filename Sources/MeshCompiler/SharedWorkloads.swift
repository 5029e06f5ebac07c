import SnapshotModel

/// Services that another one may have workloads in common with; a few too many rather than one too few.
///
/// One application may stand behind several Services. Which of them a request was for, only its sender knows; so it says that, but
/// only where there is a question.
struct SharedWorkloads {
  /// Indices into the catalog's entries.
  private(set) var services: Set<Int> = []
  /// Services by the first label of their selector, and by each.
  private var byFirstLabel: [WorkloadStore.LabelValue: [Int]] = [:]
  private var byLabel: [WorkloadStore.LabelValue: [Int]] = [:]
  /// Services that are to be looked at again.
  private var stale: Set<Int> = []

  mutating func add(_ entry: ServiceCatalog.Entry, at index: Int) {
    let selector = entry.impliedSelector
    guard let first = entry.firstLabel(of: selector) else { return }
    byFirstLabel[first, default: []].append(index)
    for label in entry.labels(of: selector) { byLabel[label, default: []].append(index) }
    invalidate(entry, at: index)
  }

  mutating func remove(_ entry: ServiceCatalog.Entry, at index: Int) {
    let selector = entry.impliedSelector
    guard let first = entry.firstLabel(of: selector) else { return }
    invalidate(entry, at: index)
    byFirstLabel.remove(index, at: first)
    for label in entry.labels(of: selector) { byLabel.remove(index, at: label) }
  }

  /// Marks a service that is in the indexes, and those whose answer may be another without it.
  private mutating func invalidate(_ entry: ServiceCatalog.Entry, at index: Int) {
    stale.insert(index)
    let selector = entry.impliedSelector
    let first = entry.firstLabel(of: selector)
    for label in entry.labels(of: selector) {
      guard let others = byFirstLabel[label], others.count <= CompilerLimits.comparedSelectorsMax + 1 else { continue }
      stale.formUnion(label == first ? byLabel[label] ?? [] : others)
    }
  }

  /// Brings `services` up to date with what was added and removed.
  mutating func settle(_ entries: [ServiceCatalog.Entry]) {
    for index in stale {
      let isSharing = index < entries.count && isSharing(index, entries)
      if isSharing != services.contains(index) { services.formSymmetricDifference([index]) }
    }
    stale = []
  }

  /// Two selectors are compared when one has the first label of the other.
  private func isSharing(_ index: Int, _ entries: [ServiceCatalog.Entry]) -> Bool {
    let entry = entries[index]
    let selector = entry.impliedSelector
    let first = entry.firstLabel(of: selector)
    func overlaps(_ other: Int) -> Bool {
      other != index && entries[other].impliedSelector.allSatisfy { selector[$0.key] ?? $0.value == $0.value }
    }
    return entry.labels(of: selector).contains { label in
      let others = byFirstLabel[label] ?? []
      return others.count > CompilerLimits.comparedSelectorsMax
        || (label == first ? byLabel[label] ?? [] : others).contains(where: overlaps)
    }
  }
}

extension ServiceCatalog.Entry {
  /// What the workloads behind it are labelled with; `mesh-node run --service NAME` labels them `app: NAME`.
  fileprivate var impliedSelector: [String: String] {
    if let common = release?.commonLabels, !common.isEmpty { return common }
    if !selector.isEmpty || service.origin == .serviceEntry { return selector }
    if case .alias = source { return [:] }
    return ["app": service.name]
  }

  fileprivate func labels(of selector: [String: String]) -> [WorkloadStore.LabelValue] {
    selector.map { WorkloadStore.LabelValue(namespace: service.namespace, key: $0.key, value: $0.value) }
  }
}
