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
    _ = fields.list("policies") as [Policy]
    // Without it, proxies beside applications go by exportTo, as those of nodes do.
    if fields.bool("applyToSidecars") == true {
      fields.report.notEnforced(fields.path / "applyToSidecars", "who sees a ServiceEntry is said by its exportTo")
    }
  }
  private struct Policy: FieldDecodable {
    init(_ fields: inout Fields) {
      _ = fields.name("visibility") as Visibility?
      _ = fields.list("matchingRules") { $0.required("namespaceSelector") as GatewayAPI.Selector? }
    }
  }
}
