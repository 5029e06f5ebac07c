import AdminProtocol

extension XDSClientStatus {
  /// The type that `istioctl proxy-status` asks for.
  static let syncTypeURL = "istio.io/debug/syncz"

  func clientConfig(cluster: String) -> V3.ClientConfig {
    var config = V3.ClientConfig()
    config.node.id = "\(workload).\(namespace)"
    config.node.metadata = V3.Struct(["CLUSTER_ID": cluster, "NAMESPACE": namespace, "ISTIO_VERSION": agent])
    config.genericXdsConfigs = resources.map { own in
      V3.GenericXdsConfig {
        $0.typeUrl = ResourceType(rawValue: own.type)?.url ?? ""
        $0.configStatus = if own.state == .synced { .synced } else if own.state == .stale { .stale } else { .error }
        if let error = own.error { $0.errorState.details = error }
      }
    }
    return config
  }
}
