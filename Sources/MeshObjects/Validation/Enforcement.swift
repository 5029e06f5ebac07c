/// What becomes of objects that are kept although nothing acts on them yet.
enum Enforcement {
  /// nil when the mesh acts on such an object.
  static func consequence(of spec: MeshObject.Spec, _ kind: ObjectKind) -> String? {
    switch spec {
    case .envoyFilter(let filter):
      if !filter.targets.isEmpty, filter.patches.contains(where: \.setsLimit) {
        "rate limits hold for workloads that workloadSelector selects, and not by targetRefs"
      } else if !filter.isEnforced {
        "only Lua, ext_proc and rate limits on incoming requests take effect; there is no Envoy here to patch"
      } else {
        nil
      }
    case .connectionRoute where kind == .udpRoute: "UDP is not carried"
    case .proxyConfig: "a node has one proxy, set by its command line"
    case .ingress(let ingress): ingress.className == nil ? "it names no class: write ingressClassName: istio" : nil
    case .workloadGroup: "workloads take it with mesh-node run --group"
    default: nil
    }
  }
}
