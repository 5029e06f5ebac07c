/// The labels and annotations of Istio that the mesh reads in an object's metadata. `UnreadKeys` reports all others.
package enum IstioKey: CaseIterable, Sendable {
  case exportTo, trafficDistribution, proxyConfig, gatewayName, gatewayAccount, serviceType, dryRun, suppressedCodes
  case allocatesAddress, waypoint, waypointNamespace, network, gatewayPort, untranslatedPorts

  enum Place: String, Sendable { case labels, annotations }

  package var name: String { definition.name }

  /// Whether the mesh reads the key at this place of such an object.
  static func isRead(_ name: String, in place: Place, of spec: MeshObject.Spec) -> Bool {
    allCases.contains { $0.definition == (name, place) && $0.isRead(on: spec) }
  }

  private var definition: (name: String, place: Place) {
    switch self {
    case .exportTo: ("networking.istio.io/exportTo", .annotations)
    case .trafficDistribution: ("networking.istio.io/traffic-distribution", .annotations)
    case .proxyConfig: ("proxy.istio.io/config", .annotations)
    case .gatewayName: ("gateway.istio.io/name-override", .annotations)
    case .gatewayAccount: ("gateway.istio.io/service-account", .annotations)
    case .serviceType: ("networking.istio.io/service-type", .annotations)
    case .dryRun: ("istio.io/dry-run", .annotations)
    case .suppressedCodes: ("galley.istio.io/analyze-suppress", .annotations)
    case .allocatesAddress: ("networking.istio.io/enable-autoallocate-ip", .labels)
    case .waypoint: ("istio.io/use-waypoint", .labels)
    case .waypointNamespace: ("istio.io/use-waypoint-namespace", .labels)
    case .network: ("topology.istio.io/network", .labels)
    case .gatewayPort: ("networking.istio.io/gatewayPort", .labels)
    case .untranslatedPorts: (GatewaySite.untranslatedLabel, .labels)
    }
  }

  private func isRead(on spec: MeshObject.Spec) -> Bool {
    if self == .suppressedCodes { return true }
    let read: [IstioKey]
    switch spec {
    case .service: read = [.exportTo, .trafficDistribution, .waypoint, .waypointNamespace, .untranslatedPorts]
    case .serviceEntry: read = [.trafficDistribution, .waypoint, .waypointNamespace, .allocatesAddress]
    case .namespace: read = [.waypoint, .waypointNamespace]
    case .authorizationPolicy: read = [.dryRun]
    case .kubernetesGateway(let gateway):
      let copied: [IstioKey] = gateway.annotations.isEmpty ? [.proxyConfig, .exportTo, .trafficDistribution] : []
      read = [.gatewayName, .gatewayAccount, .serviceType, .network, .gatewayPort] + copied
    default: read = []
    }
    return read.contains(self)
  }
}

extension IstioKey {
  /// Whether a label or annotation is in one of Istio's domains.
  static func isIstios(_ name: String) -> Bool {
    let domain: Substring = name.prefix { $0 != "/" }
    return domain == "istio.io" || domain.hasSuffix(".istio.io")
  }
}
