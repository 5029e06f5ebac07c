/// Kubernetes' ServiceExport (KEP-1645): other sites may call the service of its name.
public struct ServiceExport: Hashable, Sendable {
  static let group: String = "multicluster.x-k8s.io"
}

extension ServiceExport: FieldDecodable {
  init(_ fields: inout Fields) {
    for name in ["exportedLabels", "exportedAnnotations"] where !fields.stringMap(name).isEmpty {
      fields.report.notEnforced(fields.path / name, "there is no ServiceImport to carry them")
    }
  }
}
