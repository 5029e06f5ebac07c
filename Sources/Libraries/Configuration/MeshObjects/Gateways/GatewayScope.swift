/// The namespaces in which the selector of Istio's Gateway looks for gateways: all, or only the Gateway's own.
///
/// In Istio this is a variable of istiod. Here it stands in a ConfigMap, which `apply` makes of a document that sets the variable.
package struct GatewayScope: Sendable {
  package static let key = ObjectKey(kind: .configMap, namespace: "istio-system", name: "gateway-scope")
  static let variable = "PILOT_SCOPE_GATEWAY_TO_NAMESPACE"

  let isOwnNamespace: Bool

  init(value: String?) { isOwnNamespace = ["true", "t", "1"].contains(value?.lowercased() ?? "") }

  package init(_ object: MeshObject?) {
    if case .configMap(let map)? = object?.spec { self.init(value: map.data[Self.variable]) } else { self.init(value: nil) }
  }

  init(_ index: ConfigurationIndex) { self.init(index[Self.key]?.object) }

  init(_ input: AnalysisInput) {
    self.init(value: input.find("ConfigMap", Self.key.name, from: Self.key.namespace)?.root["data"][Self.variable].text)
  }

  package init(among objects: [StoredObject]) { self.init(objects.first { $0.key == Self.key }?.object) }

  /// Reads the scope from an IstioOperator, a HelmRelease or istiod's Deployment. Nil if the document does not set it.
  init?(setBy document: DocumentTree) {
    guard ["IstioOperator", "HelmRelease", "Deployment"].contains(document["kind"].text ?? "") else { return nil }
    let spec = document["spec"]
    let containers = spec["template"]["spec"]["containers"].items + [spec["components"]["pilot"]["k8s"]]
    let listed = containers.flatMap { $0["env"].items }.filter { $0["name"].text == Self.variable }.map { $0["value"] }
    let mapped = [spec["values"]["pilot"], spec["values"]].map { $0["env"][Self.variable] }
    guard let value = (listed + mapped).compactMap(\.text).first else { return nil }
    self.init(value: value)
  }

  var configMap: YAMLNode {
    .map([
      ("apiVersion", .text("v1")), ("kind", .text("ConfigMap")),
      ("metadata", .map([("name", .text(Self.key.name)), ("namespace", .text(Self.key.namespace))])),
      ("data", .map([(Self.variable, .text("\(isOwnNamespace)"))])),
    ])
  }

  func admits(_ namespace: String, forGatewayIn own: String) -> Bool { !isOwnNamespace || namespace == own }

  /// Whether a Gateway is served by a gateway workload of this namespace and these labels.
  package func selects(_ gateway: Gateway, _ key: ObjectKey, namespace: String, labels: [String: String]) -> Bool {
    (admits(namespace, forGatewayIn: key.namespace) || IngressRules.made(key)) && Labels.match(gateway.selector, labels)
  }
}
