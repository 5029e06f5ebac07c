import Primitives

/// A Gateway whose ports no live node opens. Its clients reach no proxy, so no failed call shows it.
public struct ClosedGateway: Sendable, Hashable {
  public struct Place: Sendable {
    let site: GatewaySite
    let node: String
    let isLive: Bool

    public init(_ site: GatewaySite, node: String, isLive: Bool) {
      self.site = site
      self.node = node
      self.isLive = isLive
    }
  }

  /// The Gateway, or a VirtualService that names one which does not exist.
  public let object: ObjectKey
  public let reason: String
  public let remedy: String
  /// Those that would serve it.
  public var deadNodes: [String] = []

  /// - Parameter objects: at least those of `GuardCoverage.kinds`.
  public static func all(among objects: [StoredObject], at places: [Place], _ settings: ReferenceRules.Settings)
    -> [ClosedGateway]
  {
    let scene = GuardScene(Dictionary(objects.map { ($0.key, $0) }) { $1 }, settings)
    let scope = GatewayScope(scene[GatewayScope.key])
    let ofIstio = scene.all(.gateway).compactMap { stored -> ClosedGateway? in
      guard case .gateway(let gateway) = stored.object.spec else { return nil }
      return closed(stored.key, at: places) { site in
        site.mayBeConfigured(from: stored.key.namespace, teams: settings.teams)
          && scope.selects(gateway, stored.key, namespace: site.namespace, labels: site.labels)
      }
    }
    // One with addresses may be served at a moving address, which has a problem of its own.
    let ofAPI = scene.placements.compactMap { placement in
      let serving = placement.serving(among: places.map(\.site))
      return closed(placement.gateway, at: places) { !placement.addresses.isEmpty || serving.contains($0) }
    }
    return (ofIstio + ofAPI + scene.all(.virtualService).compactMap { orphaned($0, in: scene) }).sorted {
      $0.object < $1.object
    }
  }

  private static func closed(_ key: ObjectKey, at places: [Place], where serves: (GatewaySite) -> Bool) -> ClosedGateway? {
    guard !places.contains(where: { $0.isLive && serves($0.site) }) else { return nil }
    return ClosedGateway(
      object: key, reason: "no running gateway serves it, so its ports are closed",
      remedy: "start a node with a gateway that it may select; see mesh-node gateway list and mesh-node analyze",
      deadNodes: places.filter { serves($0.site) }.map(\.node))
  }

  private static func orphaned(_ stored: StoredObject, in scene: GuardScene) -> ClosedGateway? {
    guard case .virtualService(let service) = stored.object.spec else { return nil }
    let names = GatewayName.resolve(service.gateways, namespace: stored.key.namespace).filter { $0 != GatewayName.mesh }
    return names.first { GatewayName.keys(of: $0).allSatisfy { scene[$0] == nil } }.map {
      ClosedGateway(
        object: stored.key, reason: "its Gateway \($0) does not exist", remedy: "apply that Gateway, or correct the name")
    }
  }
}
