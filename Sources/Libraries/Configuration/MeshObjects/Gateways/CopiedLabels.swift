import Primitives
import SnapshotModel

/// Finds gateway workloads whose labels, copied once by `gateway add --for`, a change makes stale. Policies select by them.
struct CopiedLabels {
  /// The gateways that were added for a Gateway, with that Gateway's labels before the change.
  private let copies: [(site: GatewaySite, gateway: ObjectKey, former: [String: String])]

  init(_ sites: [GatewaySite], before state: ConfigurationIndex) {
    copies = sites.compactMap { site in
      guard GatewayLabels.isNamed(site.labels), let name = site.labels[GatewayLabels.gatewayName] else { return nil }
      let key = ObjectKey(kind: .kubernetesGateway, namespace: site.namespace, name: name)
      return (site, key, Self.labels(of: key, state))
    }
  }

  private static func labels(of key: ObjectKey, _ index: ConfigurationIndex) -> [String: String] {
    guard case .kubernetesGateway(let gateway)? = index[key]?.object.spec else { return [:] }
    return GatewayAPI.Placement(gateway, key, in: index).labels
  }

  func findings(after changeSet: ChangeSet, in next: ConfigurationIndex) -> [Finding] {
    var found: [Finding] = []
    for (site, key, former) in copies {
      let place = changeSet.places[key]
      guard place != nil || next[key]?.object.parametersKey.flatMap({ changeSet.places[$0] }) != nil else { continue }
      let wanted = Self.labels(of: key, next)
      let usual = GatewayDefinition(name: site.name).labels
      let old = site.labels.filter { name, value in
        let isStillValid: Bool = wanted[name] == value || usual[name] == value
        let isManagedByGateway: Bool = wanted[name] != nil || former[name] == value
        return isManagedByGateway && !isStillValid
      }
      guard !old.isEmpty else { continue }
      let ports = site.targetPorts.sorted { $0.key < $1.key }.map { GatewayDefinition.Port($0.key, targetPort: $0.value) }
      let again = GatewayDefinition(
        name: site.name, namespace: site.namespace, serviceAccount: site.serviceAccount,
        labels: site.labels.filter { old[$0.key] == nil && !$0.key.contains(".mesh-node/") },
        addresses: GatewayLabels.addresses(site.labels), ports: ports)
      let path = FieldPath.spec / "infrastructure"
      let finding = Finding(
        severity: .warning, code: Finding.Code.referenceNotFound, source: place?.source ?? "",
        position: place?.document.position(of: path), object: key.description, path: path,
        reason: "the gateway \(site.name) keeps the labels \(GatewayAnalysis.text(old)), so their policies still apply",
        hint: "add it again on its node: " + ((try? again.validate()).map { again.command } ?? "mesh-node gateway add"))
      if !found.contains(finding) { found.append(finding) }
    }
    return found
  }
}
