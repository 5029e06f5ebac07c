import MeshObjects
import Primitives
import SnapshotModel

/// Listeners of the Gateway API that a change takes offline: a gateway gives a port to Istio's Gateways and Ingresses first.
public enum GatewayDisplacement {
  /// In the reason of each such finding.
  public static let words: String = "would no longer be served"

  private static let portKinds: Set<ObjectKind> = [
    .gateway, .ingress, .ingressClass, .kubernetesGateway, .listenerSet, .gatewayClass,
  ]
  /// With what decides whether a listener is served, and at which port.
  private static let readKinds: Set<ObjectKind> = portKinds.union([.service, .secret, .configMap, .namespace, .referenceGrant])

  private struct Listener: Hashable {
    let owner: ObjectKey
    let name: String
    /// An index into the gateway sites.
    let site: Int
  }

  private struct Loss {
    let listener: Listener
    let port: UInt16
    let taker: ObjectKey
  }

  /// - Parameter current: the configuration before, with its Secrets open.
  static func findings(for changed: [MeshObject], beside current: ConfigurationIndex, _ settings: ReferenceRules.Settings)
    -> [Finding]
  {
    guard changed.contains(where: { movesPorts($0, settings) && current[$0.key]?.object != $0 }) else { return [] }
    let before = current.all(of: readKinds)
    guard before.contains(where: { $0.key.kind == .kubernetesGateway }) else { return [] }
    let written = changed.filter { readKinds.contains($0.key.kind) && !$0.isSealed }
    let keys = Set(written.map(\.key))
    let after =
      before.filter { !keys.contains($0.key) } + written.map { StoredObject($0, created: current[$0.key]?.created ?? .max) }
    let losses = share(after, settings).lost
    guard !losses.isEmpty else { return [] }
    let served = share(before, settings).served
    var told: Set<Listener> = []
    return losses.compactMap { loss -> Finding? in
      let (owner, name) = (loss.listener.owner, loss.listener.name)
      // A team takes no port from others, and is not told their names.
      let isHidden = settings.teams.contains(loss.taker.namespace) && loss.taker.namespace != owner.namespace
      guard !isHidden, served.contains(loss.listener), told.insert(Listener(owner: owner, name: name, site: 0)).inserted
      else { return nil }
      return Finding(
        severity: .warning, code: Finding.Code.conflictingGateways, object: loss.taker.description, path: .spec,
        reason: "the listener \(name) of \(owner) \(words): Istio's Gateways and Ingresses share port \(loss.port) with no "
          + "listener of the Gateway API",
        hint: "use one API on this port, or another port, or give that Gateway an address of its own (gateway add --for)")
    }
  }

  private static func movesPorts(_ object: MeshObject, _ settings: ReferenceRules.Settings) -> Bool {
    if case .service(let service) = object.spec {
      return settings.gatewaySites.contains { selects(service, object.key, $0) }
    }
    return portKinds.contains(object.key.kind) || object.key == AdoptedClasses.key || object.key == GatewayScope.key
  }

  /// Follows `GatewayCompiler`. A server counts before its certificate is there, since that comes without another `apply`.
  private static func share(_ objects: [StoredObject], _ settings: ReferenceRules.Settings) -> (
    served: Set<Listener>, lost: [Loss]
  ) {
    let ordered = objects.sorted(by: StoredObject.isOlder)
    let topology = GatewayAPI.Topology(
      objects: ordered, services: ChunkedArray(), domain: settings.domain, teams: settings.teams)
    let ofIngresses = IngressRules(
      ordered.filter { !settings.teams.contains($0.key.namespace) }, domain: settings.domain,
      rootNamespace: settings.rootNamespace, adopted: AdoptedClasses(ordered.first { $0.key == AdoptedClasses.key }?.object)
    ).objects
    let gateways = (ordered + ofIngresses).filter { $0.key.kind == .gateway }
    let scope = GatewayScope(among: ordered)
    let sites = settings.gatewaySites
    let owning = Set(
      topology.placements.values.filter { placement in
        sites.contains { placement.owns(namespace: $0.namespace, labels: $0.labels) }
      }.map(\.gateway))
    var served: Set<Listener> = []
    var lost: [Loss] = []
    for (position, site) in sites.enumerated() {
      let targets = targetPorts(at: site, among: ordered)
      var takers: [UInt16: ObjectKey] = [:]
      for stored in gateways {
        guard case .gateway(let gateway) = stored.object.spec,
          scope.selects(gateway, stored.key, namespace: site.namespace, labels: site.labels)
        else { continue }
        for server in gateway.servers where server.bind?.hasPrefix("unix://") != true {
          takers[targets[server.port] ?? server.port] = origin(of: stored.key)
        }
      }
      for one in topology.listeners where one.isServed && !one.spec.isUDP {
        guard let placement = topology.placements[one.gateway],
          placement.isServed(by: site, hasOwnGateways: owning.contains(one.gateway))
        else { continue }
        let listener = Listener(owner: one.owner, name: one.spec.name, site: position)
        if let taker = takers[placement.port(one.spec.port, at: site)] {
          lost.append(Loss(listener: listener, port: one.spec.port, taker: taker))
        } else {
          served.insert(listener)
        }
      }
    }
    return (served, lost)
  }

  /// The ports that a gateway opens for those of Istio's servers, where they differ.
  private static func targetPorts(at site: GatewaySite, among objects: [StoredObject]) -> [UInt16: UInt16] {
    var targets = site.targetPorts
    for stored in objects.reversed() where stored.key.kind == .service {
      guard case .service(let service) = stored.object.spec, selects(service, stored.key, site),
        stored.object.meta.labels[GatewaySite.untranslatedLabel] == nil
      else { continue }
      for port in service.ports where !port.isUDP {
        if case .int(let target)? = port.targetPort { targets[port.port] = UInt16(clamping: target) }
      }
    }
    return targets
  }

  private static func selects(_ service: KubernetesService, _ key: ObjectKey, _ site: GatewaySite) -> Bool {
    key.namespace == site.namespace && !service.selector.isEmpty && Labels.match(service.selector, site.labels)
  }

  /// The Ingress that a Gateway was made of, or else the Gateway.
  private static func origin(of gateway: ObjectKey) -> ObjectKey {
    let parts = gateway.name.split(separator: "_").map(String.init)
    return parts.count == 2 ? ObjectKey(kind: .ingress, namespace: parts[0], name: parts[1]) : gateway
  }
}
