import Primitives
import SnapshotModel

/// Finds Gateway API listeners that a change would take offline by giving their port to an Istio Gateway or an Ingress.
package enum GatewayDisplacement {
  private static let portKinds: Set<ObjectKind> = [
    .gateway, .ingress, .ingressClass, .kubernetesGateway, .listenerSet, .gatewayClass,
  ]
  /// Also includes the kinds that determine whether a listener is served, and on which port.
  package static let kinds: Set<ObjectKind> = portKinds.union([
    .service, .secret, .configMap, .namespace, .referenceGrant, .ipAddressPool, .l2Advertisement,
  ])

  /// Identifies a listener on one gateway workload by name, so that it can be compared before and after a change.
  private struct Listener: Hashable {
    let owner: ObjectKey
    let name: String
    var node: Int = 0
    var site: Int = 0
  }

  private struct Loss {
    let listener: Listener
    let port: UInt16
    let taker: ObjectKey
  }

  /// - Parameter current: the configuration before the change, with its Secrets decrypted.
  package static func findings(
    writing written: [MeshObject] = [], deleting deleted: [ObjectKey] = [], in current: ConfigurationIndex,
    _ settings: ReferenceRules.Settings
  ) -> [Finding] {
    let changed = written.filter { kinds.contains($0.key.kind) && !$0.isSealed && current[$0.key]?.object != $0 }
    let replacedOrDeleted = Set(changed.map(\.key) + deleted)
    let oldAndNewVersions: [MeshObject] = changed + replacedOrDeleted.compactMap { current[$0]?.object }
    guard oldAndNewVersions.contains(where: { movesPorts($0, settings) }) else { return [] }
    let before = current.all(of: kinds)
    guard before.contains(where: { $0.key.kind == .kubernetesGateway }) else { return [] }
    let after =
      before.filter { !replacedOrDeleted.contains($0.key) }
      + changed.map { StoredObject($0, created: current[$0.key]?.created ?? .max) }
    let losses = assignPorts(after, settings).lost
    guard !losses.isEmpty else { return [] }
    let served = assignPorts(before, settings).served
    var reported: Set<Listener> = []
    return losses.compactMap { loss -> Finding? in
      let owner = loss.listener.owner
      let name = loss.listener.name
      // A team cannot take a port from others, and must not learn their names.
      let isHidden = settings.teams.contains(loss.taker.namespace) && loss.taker.namespace != owner.namespace
      guard !isHidden, served.contains(loss.listener), reported.insert(Listener(owner: owner, name: name)).inserted
      else { return nil }
      var finding = Finding(
        severity: .warning, code: Finding.Code.conflictingGateways, object: loss.taker.description, path: .spec,
        reason:
          "the listener \(name) of \(owner) would no longer be served: it cannot share port \(loss.port) with this object",
        hint: "give the two different hosts and names, the same protocol and no bind, or use another port")
      finding.displaced = owner
      return finding
    }
  }

  private static func movesPorts(_ object: MeshObject, _ settings: ReferenceRules.Settings) -> Bool {
    if case .service(let service) = object.spec {
      return settings.gatewaySites.contains { $0.isSelected(by: service, in: object.key.namespace) }
    }
    return portKinds.contains(object.key.kind) || object.key.kind == .namespace
      || [AdoptedClasses.key, GatewayScope.key, MeshConfiguration.key].contains(object.key)
  }

  /// Returns the listeners that keep their port against Istio's Gateways and Ingresses, and those that lose it to one.
  private static func assignPorts(_ objects: [StoredObject], _ settings: ReferenceRules.Settings) -> (
    served: Set<Listener>, lost: [Loss]
  ) {
    let ordered = DiscoveredNamespaces.visible(objects).sorted(by: StoredObject.isOlder)
    let topology = GatewayAPI.Topology(
      objects: ordered, services: ChunkedArray(), domain: settings.domain, teams: settings.teams)
    // Conflicts between the two APIs occur within one workload, so its node does not matter.
    let fleet = GatewayAPI.Fleet(nodes: settings.gatewaySites.map { [$0] })
    let occupancy = GatewayAPI.Occupancy(topology, fleet, objects: ordered, domain: settings.domain, teams: settings.teams)
    func listener(_ seat: GatewayAPI.Occupancy.Seat) -> Listener {
      let found = topology.listeners[seat.listener]
      return Listener(owner: found.owner, name: found.spec.name, node: seat.node, site: seat.site)
    }
    let lost = occupancy.displaced.map {
      Loss(listener: listener($0.seat), port: topology.listeners[$0.seat.listener].spec.port, taker: $0.taker)
    }
    return (Set(occupancy.spared.map(listener)), lost)
  }
}
