/// One condition of a Kubernetes label selector, such as an item of `matchExpressions`.
public struct LabelRequirement: Hashable, Sendable {
  public enum Operation: String, CaseIterable, Hashable, Sendable {
    case isIn = "In"
    case isNotIn = "NotIn"
    case exists = "Exists"
    case doesNotExist = "DoesNotExist"

    /// - Parameter value: nil where the label is absent.
    public func holds(for value: String?, among values: [String]) -> Bool {
      switch self {
      case .isIn: value.map(values.contains) == true
      case .isNotIn: value.map(values.contains) != true
      case .exists: value != nil
      case .doesNotExist: value == nil
      }
    }
  }

  public var key: String
  public var operation: Operation
  public var values: [String] = []

  func matches(_ labels: [String: String]) -> Bool { operation.holds(for: labels[key], among: values) }
}
