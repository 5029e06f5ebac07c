import MeshObjects
import Primitives

/// `spec.selector` of a Deployment or its like.
struct PodSelector {
  private let labels: [String: JSONValue]
  private let expressions: [JSONValue]

  init(of controller: JSONValue) {
    let selector = controller[at: "spec", "selector"]
    if controller["kind"] == "ReplicationController" {
      labels = selector?.members ?? controller.templateLabels.mapValues { .string($0) }
      expressions = []
    } else {
      labels = selector?["matchLabels"]?.members ?? [:]
      expressions = selector?.items(at: "matchExpressions") ?? []
    }
  }

  var isEmpty: Bool { labels.isEmpty && expressions.isEmpty }

  /// - Parameter ignoringAbsent: if true, a requirement on a label that `found` lacks counts as met.
  func matches(_ found: [String: String], ignoringAbsent: Bool = false) -> Bool {
    guard !isEmpty, labels.allSatisfy({ key, value in found[key].map { $0 == value.string } ?? ignoringAbsent }) else {
      return false
    }
    return expressions.allSatisfy { expression in
      let value = found[expression.string(at: "key")]
      if value == nil, ignoringAbsent { return true }
      let operation = LabelRequirement.Operation(rawValue: expression.string(at: "operator"))
      return operation?.holds(for: value, among: expression.items(at: "values").compactMap(\.string)) == true
    }
  }
}

extension JSONValue {
  var templateLabels: [String: String] {
    self[at: "spec", "template", "metadata", "labels"]?.members?.compactMapValues(\.string) ?? [:]
  }
}
