import Primitives

/// How a flow's metrics differ from Istio's standard ones (Telemetry API, `metrics.overrides`).
public struct LabelChanges: Hashable, Sendable {
  public enum Label: Hashable, Sendable {
    case removed
    /// The index of the label's value in `FlowLabels.tagValues`.
    case value(Int)
  }

  public var disabled: Set<StandardMetric>
  public var labels: [StandardMetric: [String: Label]]

  public init(disabled: Set<StandardMetric> = [], labels: [StandardMetric: [String: Label]] = [:]) {
    self.disabled = disabled
    self.labels = labels
  }

  /// Returns a series' labels after overrides, with added labels last and sorted by name. Nil if nothing changes.
  func changed(
    _ metric: StandardMetric, _ names: [String], _ values: [String], _ tagValues: [String]
  ) -> (names: [String], values: [String])? {
    guard let changes = labels[metric], !changes.isEmpty else { return nil }
    func value(_ index: Int) -> String { tagValues.indices.contains(index) ? tagValues[index] : "unknown" }
    var changed: (names: [String], values: [String]) = ([], [])
    for (name, standard) in zip(names, values) {
      let kept: String
      switch changes[name] {
      case .removed: continue
      case .value(let index): kept = value(index)
      case nil: kept = standard
      }
      changed.names.append(name)
      changed.values.append(kept)
    }
    for (name, change) in changes.sorted(by: { $0.key < $1.key }) {
      guard case .value(let index) = change, !names.contains(name) else { continue }
      changed.names.append(name)
      changed.values.append(value(index))
    }
    return changed
  }
}
