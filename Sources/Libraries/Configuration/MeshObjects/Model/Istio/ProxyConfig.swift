/// Proxy settings (`networking.istio.io` ProxyConfig). A node has one proxy for all its workloads, so only the environment
/// variables are used, by scripts.
public struct ProxyConfig: Hashable, Sendable {
  public var target: PolicyTarget
  /// Worker threads; 0: one a core.
  public var concurrency: Int?
  public var environmentVariables: [String: String]
}
