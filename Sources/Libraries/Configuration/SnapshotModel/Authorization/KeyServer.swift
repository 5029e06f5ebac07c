import Primitives

/// A service of the mesh that publishes a JWKS or an OpenID configuration, as this node reaches it.
public struct KeyServer: Sendable, Hashable {
  /// The configured URL that resolved to this service. Only its scheme, host and port are used.
  public var url: HTTPURL
  /// Workloads of this node that verify tokens with these keys, one for each identity. A fetch is made in their name.
  public var callers: [Requester]

  public struct Requester: Sendable, Hashable {
    /// The workload's `WorkloadFacts.key`.
    public var workload: String
    public var cluster: ClusterIndex
    public var clusterName: String
    /// The keys of the cluster's healthy endpoints. A failed fetch is repeated when they change.
    public var endpoints: [UInt64]

    public init(workload: String, cluster: ClusterIndex, clusterName: String, endpoints: [UInt64]) {
      self.workload = workload
      self.cluster = cluster
      self.clusterName = clusterName
      self.endpoints = endpoints
    }
  }

  public init(url: HTTPURL, callers: [Requester]) {
    self.url = url
    self.callers = callers
  }
}
