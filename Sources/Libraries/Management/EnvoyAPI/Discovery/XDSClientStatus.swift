/// A connected xDS client: the resources that it has, and those that it has rejected.
public struct XDSClientStatus: Codable, Sendable, Hashable {
  public struct Resources: Codable, Sendable, Hashable {
    /// CDS, EDS, LDS, RDS or SDS.
    public var type: String
    public var count: Int
    public var state: State
    /// The revision of the last response that the client accepted.
    public var revision: UInt64?
    /// The client's reason for a rejection.
    public var error: String?
  }

  public enum State: String, Codable, Sendable {
    case synced, stale, rejected
  }

  public var namespace: String
  public var workload: String
  public var process: Int32
  public var agent: String
  public var isDelta: Bool
  public var resources: [Resources]
  /// Configuration that this kind of client cannot be given, and the consequence.
  public var limitations: [String]
}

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
