/// An Istio gateway that the input files install, through an IstioOperator, a Deployment or a Flux HelmRelease.
struct InstalledGateway {
  let name: String
  let namespace: String
  let labels: [String: String]
  let file: String

  /// Returns the gateway's definition without installer labels such as Helm's, unless the selector uses them.
  func definition(for selector: [String: String]) -> GatewayDefinition {
    let ofInstallers = ["chart", "heritage", "release", "istio.io/", "helm.sh/", "/managed-by", "/part-of", "/version"]
    let own = labels.filter { key, _ in selector[key] != nil || !ofInstallers.contains { key.contains($0) } }
    return GatewayDefinition(name: name, namespace: namespace, labels: own)
  }

  static func all(in document: WrittenDocument, namespace fallback: String) -> [InstalledGateway] {
    let tree = document.tree
    let name = tree["metadata"]["name"].text ?? ""
    let namespace = tree["metadata"]["namespace"].text ?? fallback
    let spec = tree["spec"]
    switch tree["kind"].text {
    case "IstioOperator":
      return ["ingress", "egress"].flatMap { direction in
        spec["components"]["\(direction)Gateways"].items.filter { $0["enabled"].text != "false" }.map { item in
          let labels = ["istio": "\(direction)gateway", "app": "istio-\(direction)gateway"]
          return InstalledGateway(
            name: item["name"].text ?? "istio-\(direction)gateway",
            namespace: item["namespace"].text ?? spec["namespace"].text ?? "istio-system",
            labels: labels.merging(item["label"].textMap) { $1 }, file: document.file)
        }
      }
    case "Deployment", "DaemonSet":
      let pod = spec["template"]
      let isGateway =
        pod["metadata"]["annotations"]["inject.istio.io/templates"].text == "gateway"
        || pod["spec"]["containers"].items.contains { $0["args"].texts.starts(with: ["proxy", "router"]) }
      guard isGateway else { return [] }
      return [
        InstalledGateway(name: name, namespace: namespace, labels: pod["metadata"]["labels"].textMap, file: document.file)
      ]
    case "HelmRelease" where spec["chart"]["spec"]["chart"].text == "gateway":
      let release = spec["values"]["name"].text ?? spec["releaseName"].text ?? name
      let labels = ["app": release, "istio": String(release.trimmingPrefix("istio-"))]
      return [
        InstalledGateway(
          name: release, namespace: spec["targetNamespace"].text ?? namespace,
          labels: labels.merging(spec["values"]["labels"].textMap) { $1 }, file: document.file)
      ]
    default: return []
    }
  }
}
