/// MeshConfig's `serviceSettings`: the hosts whose ordinary names also route to other sites. Unlike in Istio, the default is
/// none.
public struct ClusterLocalHosts: Hashable, Sendable {
  /// The `clusterLocal` setting, keyed by host or wildcard.
  private var isLocal: [String: Bool] = [:]

  public init() {}

  /// Never reports errors, because earlier releases stored this field without validating it.
  init(of fields: inout Fields) {
    let items: [DocumentTree] = fields.value("serviceSettings").map { DocumentTree($0).items } ?? []
    for (index, item) in items.enumerated() {
      let flag: String? = item["settings"]["clusterLocal"].text ?? item["settings"]["cluster_local"].text
      let isBoolean: Bool = flag == "true" || flag == "false"
      if !isBoolean || item["hosts"].texts.isEmpty {
        fields.report.notEnforced((fields.path / "serviceSettings")[index], "it needs hosts, and settings.clusterLocal")
      }
      for host in item["hosts"].texts { isLocal[host.lowercased()] = flag != "false" }
    }
  }

  /// Whether calls to the host may go to other sites. The most specific pattern decides.
  package func spansSites(_ host: String) -> Bool {
    if let isHostLocal = isLocal[host] { return !isHostLocal }
    let longestPattern = isLocal.filter { HostName.covers($0.key, host) }.max { $0.key.utf8.count < $1.key.utf8.count }
    return longestPattern?.value == false
  }
}
