/// The annotation by which a Canary says how many healthy workloads a version needs for its promotion.
public enum CanaryCapacity {
  public static let annotation: String = "mesh-node.io/min-workloads"
  public static let range: ClosedRange<Int> = 1...10_000

  package static func workloads(in meta: ObjectMeta) -> Int? {
    meta.annotations[annotation].flatMap { Int($0) }.flatMap { range.contains($0) ? $0 : nil }
  }

  static func check(_ kind: ObjectKind, _ meta: ObjectMeta, into report: inout Report) {
    guard let text = meta.annotations[annotation] else { return }
    let path = FieldPath.root.field("metadata") / "annotations" / annotation
    if kind != .canary {
      report.errorUnlessStored(path, "it has no effect on a \(kind.documentKind)", hint: "put it on the Canary")
    } else if workloads(in: meta) == nil {
      report.errorUnlessStored(
        path, "'\(text.prefix(40))' is no number from 1 to \(range.upperBound)", hint: "write it like \"2\"")
    }
  }
}
