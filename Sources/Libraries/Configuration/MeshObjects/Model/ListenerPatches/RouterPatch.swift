import SnapshotModel

extension PatchTranslation {
  static let router = PatchTranslation(
    .value(of: [.httpFilter]) { patch, value in
      let config = value.tree("typed_config")
      guard patch.operation.merges, EnvoyFilterName.package(named: patch.subFilter ?? patch.name, config: config) == "router"
      else { return nil }
      let suppresses = value.typedConfig("typed_config") { $0.envoyBool("suppress_envoy_headers") }
      return suppresses.map { ListenerPatch($0 ? [.leavesOutDebug] : []) }
    },
    rows: Row(
      purpose: "no `x-envoy-` headers", patch: "`HTTP_FILTER`, `MERGE` into `router`", translated: "`suppress_envoy_headers`"))
}
