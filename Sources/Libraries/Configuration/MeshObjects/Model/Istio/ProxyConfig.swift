/// Settings of proxies (`networking.istio.io` ProxyConfig). A node has one proxy for all of its workloads, so only scripts read one: the variables.
public struct ProxyConfig: Hashable, Sendable {
  public var target: PolicyTarget
  /// Worker threads; 0: one a core.
  public var concurrency: Int?
  public var environmentVariables: [String: String]
}
