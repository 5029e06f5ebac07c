import Primitives

/// Infers the missing gateway workload that an Istio Gateway selects, so that `apply` can suggest a command to add it.
enum MissingGateway {
  /// Infers the gateway workload that the selector of `gateway` expects. `key` is the key of that Gateway.
  static func definition(for gateway: Gateway, _ key: ObjectKey, _ scope: GatewayScope, _ index: ConfigurationIndex)
    -> GatewayDefinition
  {
    let selector = gateway.selector
    let written = selector["app"] ?? selector["istio"].map { $0.hasPrefix("istio-") ? $0 : "istio-\($0)" }
    let name = [written, selector.values.min(), key.name].compactMap(\.self).first(where: NameForm.isLabel) ?? "gateway"
    // The workload belongs in the namespace that has a Service for it, or else in the one that has the Gateway's Secrets.
    let candidates = [key.namespace, name, GatewayDefinition.defaultNamespace].filter {
      scope.admits($0, forGatewayIn: key.namespace)
    }
    if let (namespace, service) = candidates.lazy.compactMap({ service(selecting: selector, in: $0, index) }).first {
      return GatewayDefinition(name: name, namespace: namespace, labels: service.selector.merging(selector) { $1 })
    }
    let credentials = gateway.servers.compactMap { $0.tls?.credentialName }
    let namespace = candidates.first { namespace in
      credentials.contains { index[ObjectKey(kind: .secret, namespace: namespace, name: $0)] != nil }
    }
    // Istio's guide for Helm installs `istio-ingress` into a namespace of that name.
    let usual =
      if scope.isOwnNamespace {
        key.namespace
      } else if name == "istio-ingress" {
        name
      } else {
        GatewayDefinition.defaultNamespace
      }
    let ports = Set(gateway.servers.map(\.port)).subtracting([0]).sorted().map { GatewayDefinition.Port($0) }
    return GatewayDefinition(name: name, namespace: namespace ?? usual, labels: selector, ports: ports)
  }

  /// Infers the gateway workload behind a service host: that of a Gateway API Gateway, or one that Istio installs.
  static func definition(ofHost host: String, _ settings: ReferenceRules.Settings, _ index: ConfigurationIndex)
    -> GatewayDefinition?
  {
    let labels = host.split(separator: ".", maxSplits: 2).map(String.init)
    guard labels.count == 3, labels[2] == "svc.\(settings.domain)" else { return nil }
    let name = labels[0]
    let namespace = labels[1]
    if namespace == GatewayDefinition.defaultNamespace, GatewayDefinition.namesOfProfiles.contains(name) {
      return GatewayDefinition(name: name)
    }
    let key = ObjectKey(kind: .kubernetesGateway, namespace: namespace, name: String(name.dropLast("-istio".count)))
    guard GatewayDefinition.name(forGateway: key.name) == name, case .kubernetesGateway(let gateway)? = index[key]?.object.spec
    else { return nil }
    let definition = GatewayAPI.Placement(gateway, key, in: index).definition(for: gateway.listeners)
    return definition.name == name ? definition : nil
  }

  private static func service(
    selecting selector: [String: String], in namespace: String, _ index: ConfigurationIndex
  ) -> (namespace: String, service: KubernetesService)? {
    for key in index.definitions(of: .domain(".\(namespace).svc.\(index.domain)")) {
      guard case .service(let service)? = index[key]?.object.spec, !selector.isEmpty else { continue }
      if Labels.match(selector, service.selector) { return (namespace, service) }
    }
    return nil
  }

  /// Returns the advice to add the gateway. It omits the arguments of an invalid definition, which would be unsafe to paste.
  static func advice(_ definition: GatewayDefinition) -> String {
    do throws(GatewayDefinition.Problem) { try definition.validate() } catch {
      return "add one with mesh-node gateway add"
    }
    return "add one on each node that is to serve it: \(definition.command)"
  }
}
