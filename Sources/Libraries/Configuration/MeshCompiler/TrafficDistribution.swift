import MeshObjects

/// A service's preference for nearby endpoints, which needs no outlier detection (Istio, labels and annotations).
enum TrafficDistribution: String, CaseIterable {
  case close = "PreferClose"
  case sameZone = "PreferSameZone"
  case sameNode = "PreferSameNode"

  /// As in Istio, the Service's `trafficDistribution` comes before the annotation, whose letter case does not count.
  init?(_ annotations: [String: String], _ field: String?) {
    let annotated: String? = annotations[IstioKey.trafficDistribution.name]?.lowercased()
    let ofAnnotation: Self? = Self.allCases.first { $0.rawValue.lowercased() == annotated }
    guard let found = field.flatMap(Self.init(rawValue:)) ?? ofAnnotation else { return nil }
    self = found
  }
}
