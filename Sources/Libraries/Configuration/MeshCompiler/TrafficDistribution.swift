/// Preference for near endpoints that a service asks for itself, without outlier detection (Istio, labels and annotations).
enum TrafficDistribution: String {
  case close = "PreferClose"
  case sameZone = "PreferSameZone"
  case sameNode = "PreferSameNode"

  private static let annotation = "networking.istio.io/traffic-distribution"

  /// By the annotation, or else as Kubernetes' own field says.
  init?(_ annotations: [String: String], _ field: String?) {
    guard let written = annotations[Self.annotation] ?? field else { return nil }
    self.init(rawValue: written)
  }
}
