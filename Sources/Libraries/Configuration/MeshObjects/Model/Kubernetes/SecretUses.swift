import SnapshotModel

/// Finds the Secrets that each workload needs. Worker nodes receive only these Secrets.
package struct SecretUses: Sendable {
  /// The kinds that refer to Secrets, and the kinds that decide which workloads those objects apply to.
  package static let kinds: Set<ObjectKind> = [
    .gateway, .destinationRule, .wasmPlugin, .trafficExtension, .ingress, .ingressClass, .gatewayClass, .kubernetesGateway,
    .listenerSet, .referenceGrant, .backendTLSPolicy, .service, .namespace, .configMap, .ipAddressPool,
    .securityPolicy, .httpRoute, .grpcRoute, .virtualService,
  ]

  /// Secrets with the CA certificates by which every caller verifies a service.
  package private(set) var authorities: Set<ObjectKey> = []
  private var objects: [StoredObject]
  private let scope: GatewayScope
  private let topology: GatewayAPI.Topology
  private let logins: [LoginAttachments.Policy]

  /// - Parameter written: the stored objects of the kinds in `kinds`, oldest first.
  package init(_ written: [StoredObject]) {
    let all = CompileBudget.fitting(written, domain: "")
    let ofIngresses = IngressRules(all, domain: "", rootNamespace: "", adopted: AdoptedClasses(among: all)).objects
    objects = (all + ofIngresses).filter { [.gateway, .destinationRule, .wasmPlugin, .trafficExtension].contains($0.key.kind) }
    scope = GatewayScope(among: all)
    topology = GatewayAPI.Topology(
      objects: all.filter { ![.httpRoute, .grpcRoute].contains($0.key.kind) }, services: [], domain: "")
    logins = LoginAttachments(all, teams: []).policies
    for stored in all {
      guard case .backendTLSPolicy(let policy) = stored.object.spec else { continue }
      authorities.formUnion(secrets(policy.authorities, kind: "BackendTLSPolicy", from: stored.key.namespace))
    }
  }

  /// The Secrets that a workload uses. Some may not exist, and a gateway's may be in other namespaces.
  ///
  /// - Parameter hosts: the addresses of the workload's node.
  package func secrets(of workload: WorkloadRecord, hosts: [String]) -> Set<ObjectKey> {
    var used = Set(objects.flatMap { secrets(namedBy: $0, for: workload) })
    guard workload.isGateway else { return used }
    let site = GatewaySite(workload, hosts: hosts)
    let served = topology.gateways.filter { topology.placements[$0.key]?.isServed(by: site, hasOwnGateways: false) == true }
    for (key, gateway) in served {
      used.formUnion(secrets([gateway.backendCertificate].compactMap(\.self), kind: "Gateway", from: key.namespace))
    }
    let keys = Set(served.map(\.key))
    used.formUnion(logins(of: workload, hosts: hosts).flatMap(\.secrets))
    for listener in topology.listeners where keys.contains(listener.gateway) {
      used.formUnion(secrets(listener.spec.tls?.certificates ?? [], kind: "Gateway", from: listener.owner.namespace))
      used.formUnion(secrets(listener.clientValidation?.authorities ?? [], kind: "Gateway", from: listener.gateway.namespace))
    }
    return used
  }

  /// The SecurityPolicies that guard the Gateways of a gateway workload.
  package func logins(of workload: WorkloadRecord, hosts: [String]) -> [LoginAttachments.Policy] {
    let site = GatewaySite(workload, hosts: hosts)
    return logins.filter { policy in
      policy.gateways.contains { key in
        guard case .gateway(let gateway)? = objects.first(where: { $0.key == key })?.object.spec else {
          return topology.placements[key]?.isServed(by: site, hasOwnGateways: false) == true
        }
        return scope.selects(gateway, key, namespace: workload.namespace, labels: workload.labels)
      }
    }
  }

  /// Whether a SecurityPolicy reads the Secret. Any key of such a Secret may be an API key.
  package func isOfLogin(namespace: String, name: String) -> Bool {
    logins.contains { $0.secrets.contains(ObjectKey(kind: .secret, namespace: namespace, name: name)) }
  }

  /// The Secrets that every workload of a namespace uses, whatever its labels: those of plug-ins for the whole namespace.
  package func secrets(ofAllIn namespace: String) -> [ObjectKey] {
    objects.compactMap { stored -> ObjectKey? in
      guard stored.key.namespace == namespace, case .proxyExtension(let plugin) = stored.object.spec, !plugin.target.isChosen,
        let name = plugin.pullSecret
      else { return nil }
      return ObjectKey(kind: .secret, namespace: namespace, name: name)
    }
  }

  private func secrets(_ references: [GatewayAPI.ObjectReference], kind: String, from namespace: String) -> [ObjectKey] {
    references.filter { $0.kind == "Secret" && topology.references.isPermitted($0, kind: kind, from: namespace) }
      .map { ObjectKey(kind: .secret, namespace: $0.namespace ?? namespace, name: $0.name) }
  }

  private func secrets(namedBy stored: StoredObject, for workload: WorkloadRecord) -> [ObjectKey] {
    func credential(_ name: String) -> [ObjectKey] {
      Secret.names(ofCredential: name).map { ObjectKey(kind: .secret, namespace: workload.namespace, name: $0) }
    }
    let isOfNamespace = stored.key.namespace == workload.namespace
    switch stored.object.spec {
    case .gateway(let gateway):
      guard workload.isGateway, scope.selects(gateway, stored.key, namespace: workload.namespace, labels: workload.labels)
      else { return [] }
      let names: [String] = gateway.credentialNames
      guard IngressRules.made(stored.key) else { return names.flatMap(credential) }
      // An Ingress refers to `namespace/name`. If that Secret is missing, the gateway's namespace is the fallback.
      return names.map { $0.split(separator: "/").map(String.init) }.filter { $0.count == 2 }.flatMap { parts in
        [parts[0], workload.namespace].map { ObjectKey(kind: .secret, namespace: $0, name: parts[1]) }
      }
    case .destinationRule(let rule):
      // Without a selector, only gateways use the rule's credentials.
      let usesCredentials =
        rule.workloadSelector.map { isOfNamespace && Labels.match($0, workload.labels) } ?? workload.isGateway
      guard usesCredentials else { return [] }
      return rule.credentialNames.flatMap(credential)
    case .proxyExtension(let plugin):
      // Plug-ins of every namespace may select the default gateway.
      let isAtDefaultGateway = plugin.target.isChosen && workload.isGateway && GatewayLabels.isDefault(workload.labels)
      guard let name = plugin.pullSecret, isOfNamespace || isAtDefaultGateway,
        Labels.match(plugin.target.matchLabels ?? [:], workload.labels)
      else { return [] }
      return [ObjectKey(kind: .secret, namespace: stored.key.namespace, name: name)]
    default: return []
    }
  }
}

extension Secret {
  /// Istio looks for the CA of a `credentialName` in that Secret, and in a second one.
  fileprivate static func names(ofCredential name: String) -> [String] { [name, "\(name)-cacert"] }

  /// Only the values that a node uses. Other values, such as an application's password, are left out.
  package var usedValues: [String: [UInt8]] {
    data.filter {
      ["tls.crt", "cert", "tls.key", "key", "ca.crt", "cacert", "ca.crl", "crl", ".dockerconfigjson"].contains($0.key)
    }
  }
}

extension Gateway {
  /// The names by which the servers refer to their certificates and to the CAs of their clients.
  fileprivate var credentialNames: [String] {
    servers.compactMap(\.tls).flatMap { $0.credentialNames + [$0.credentialName, $0.caCredentialName].compactMap(\.self) }
  }
}

extension DestinationRule {
  fileprivate var credentialNames: [String] { allBlocks.compactMap { $0.tls?.credentialName } }
}

extension MeshObject {
  /// The Secrets that the data plane may read for this object. They have no namespace here, because Istio's Gateways and
  /// DestinationRules take them from the namespace of each workload that they apply to.
  package var secretNames: [String] {
    switch spec {
    case .gateway(let gateway): gateway.credentialNames.flatMap(Secret.names(ofCredential:))
    case .destinationRule(let rule): rule.credentialNames.flatMap(Secret.names(ofCredential:))
    case .ingress(let ingress): ingress.tls.compactMap(\.secretName)
    case .kubernetesGateway(let gateway): credentialKeys.map(\.name) + [gateway.backendCertificate?.name].compactMap(\.self)
    case .backendTLSPolicy(let policy): policy.authorities.map(\.name)
    case .proxyExtension(let plugin): [plugin.pullSecret].compactMap(\.self)
    case .securityPolicy(let policy): policy.secrets.map(\.name)
    default: credentialKeys.map(\.name)
    }
  }

  /// Fills a sealed Secret with values that another node decrypted. Any other object is returned unchanged.
  package func holding(_ values: [String: [UInt8]]) -> MeshObject {
    guard case .secret(var secret) = spec else { return self }
    secret.data = values
    secret.isSealed = false
    return MeshObject(key: key, meta: meta, spec: .secret(secret), canonical: canonical)
  }
}
