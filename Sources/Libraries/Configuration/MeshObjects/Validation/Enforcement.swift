/// Describes the consequences for objects that are stored but not yet enforced.
enum Enforcement {
  /// Describes the consequence of not enforcing the object; nil if it is enforced.
  static func consequence(of spec: MeshObject.Spec, _ key: ObjectKey) -> String? {
    switch spec {
    case .envoyFilter(let filter): IdlePatches(of: filter).summary
    case .connectionRoute(let route) where key.kind == .udpRoute:
      route.common.parents.contains { $0.group == GatewayAPI.group } ? nil : "the mesh carries UDP only from gateways"
    case .backendTrafficPolicy(let policy):
      policy.compressors == nil && policy.overrides == nil ? "only compressor and responseOverride have an effect" : nil
    case .proxyConfig:
      "a node has one proxy, set by its command line; only Lua scripts and resource detectors read environmentVariables"
    case .ingress(let ingress): ingress.className == nil ? "it names no class: write ingressClassName: istio" : nil
    case .issuer(let issuer): issuer.obstacle
    case .certificate(let certificate): certificate.obstacle
    case .workloadGroup: "workloads take it with mesh-node run --group"
    case .ipAddressPool, .l2Advertisement:
      key.namespace == IPAddressPool.namespace ? nil : "it counts only in the namespace \(IPAddressPool.namespace)"
    default: nil
    }
  }
}
