import Primitives

/// A Gateway that no live node listens for. Its clients never reach a proxy, so the outage is absent from request metrics.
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

  public static let kinds: Set<ObjectKind> = GuardCoverage.kinds.union([.tlsRoute, .tcpRoute, .udpRoute])

  /// The unserved Gateway, or a route that no Gateway accepts.
  public let object: ObjectKey
  public let reason: String
  public let remedy: String
  /// The dead nodes that would otherwise serve the Gateway.
  public var deadNodes: [String] = []

  /// - Parameters:
  ///   - objects: must include all objects whose kind is in `kinds`.
  ///   - dedications: the Gateways that have gateways of their own, each with the nodes of those as far as they are known.
  public static func all(
    among objects: [StoredObject], at places: [Place], dedications: [ObjectKey: [String]], _ settings: ReferenceRules.Settings
  ) -> [ClosedGateway] {
    let targets = PolicyTargets(Dictionary(objects.map { ($0.key, $0) }) { $1 }, settings)
    let scope = GatewayScope(targets[GatewayScope.key])
    let ofIstio = targets.all(.gateway).compactMap { stored -> ClosedGateway? in
      guard case .gateway(let gateway) = stored.object.spec else { return nil }
      return closed(stored.key, at: places) { site in
        site.mayBeConfigured(from: stored.key.namespace, teams: settings.teams)
          && scope.selects(gateway, stored.key, namespace: site.namespace, labels: site.labels)
      }
    }
    // A Gateway with addresses may be served at a VIP, whose failure is reported as a separate problem.
    let ofAPI = targets.placements.compactMap { placement -> ClosedGateway? in
      let hasListedGateway: Bool = places.contains { placement.owns(namespace: $0.site.namespace, labels: $0.site.labels) }
      if !hasListedGateway, let nodes = dedications[placement.gateway] { return abandoned(placement.gateway, by: nodes) }
      let serving = placement.serving(among: places.map(\.site))
      if serving.isEmpty, let request = placement.awaitedPrivacy { return waiting(placement.gateway, for: request) }
      return closed(placement.gateway, at: places) { !placement.addresses.isEmpty || serving.contains($0) }
    }
    return (ofIstio + ofAPI + unattached(among: objects, settings)).sorted { $0.object < $1.object }
  }

  private static func abandoned(_ key: ObjectKey, by nodes: [String]) -> ClosedGateway {
    let place: String = nodes.isEmpty ? "" : " on \(nodes.joined(separator: ", "))"
    return ClosedGateway(
      object: key, reason: "it is not served, since its own gateways\(place) are down",
      remedy: "start them, or let the default gateways serve it: mesh-node gateway remove --for \(key.name) -n \(key.namespace)"
    )
  }

  private static func waiting(_ key: ObjectKey, for request: GatewayAPI.PrivateRequest) -> ClosedGateway {
    ClosedGateway(
      object: key, reason: "its ports are closed, since it asks to be private by \(request.words)",
      remedy: "remove that if it is meant to be public, or run: mesh-node gateway add --for \(key.name) -n \(key.namespace) "
        + "--address ADDRESS")
  }

  private static func closed(_ key: ObjectKey, at places: [Place], where serves: (GatewaySite) -> Bool) -> ClosedGateway? {
    guard !places.contains(where: { $0.isLive && serves($0.site) }) else { return nil }
    return ClosedGateway(
      object: key, reason: "no running gateway serves it, so its ports are closed",
      remedy: "start a node with a gateway that it may select; see mesh-node gateway list and mesh-node analyze",
      deadNodes: places.filter { serves($0.site) }.map(\.node))
  }

  /// The routes, ListenerSets and Gateways whose reference to a Gateway or a class does not resolve.
  private static func unattached(among objects: [StoredObject], _ settings: ReferenceRules.Settings) -> [ClosedGateway] {
    let concerned = objects.map(\.object).filter {
      GatewayObjects.mayMatter($0, sites: []) || [.tlsRoute, .tcpRoute, .udpRoute].contains($0.key.kind)
    }
    let index = ConfigurationIndex(reading: objects, domain: settings.domain)
    var rules = References(settings, index)
    let fields: [FieldPath] = ["gateways", "parentRefs", "parentRef", "gatewayClassName"].map { .spec / $0 }
    return concerned.compactMap { object in
      rules.problems(of: object).first { problem in
        problem.code != Finding.Code.notEnforced && fields.contains { problem.path.steps.starts(with: $0.steps) }
      }.map {
        ClosedGateway(object: object.key, reason: $0.reason, remedy: $0.hint ?? "apply that Gateway, or correct the name")
      }
    }
  }
}
