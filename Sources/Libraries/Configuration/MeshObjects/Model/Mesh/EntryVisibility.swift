/// Who sees ServiceEntries, by the labels of their namespaces.
struct EntryVisibility: FieldDecodable {
  private enum Visibility: String, CaseIterable {
    case unspecified = "VISIBILITY_UNSPECIFIED"
    case none = "NONE"
    case namespace = "NAMESPACE"
    case everywhere = "PUBLIC"
  }
  init(_ fields: inout Fields) {
    _ = fields.name("defaultVisibility") as Visibility?
    _ = fields.list("policies") { policy in
      _ = policy.name("visibility") as Visibility?
      _ = policy.list("matchingRules") { $0.required("namespaceSelector") as GatewayAPI.Selector? }
    }
    // Without `applyToSidecars`, Istio's sidecars follow exportTo, as this mesh's proxies do.
    if fields.bool("applyToSidecars") == true {
      fields.report.notEnforced(fields.path / "applyToSidecars", "who sees a ServiceEntry is said by its exportTo")
    }
  }
}
