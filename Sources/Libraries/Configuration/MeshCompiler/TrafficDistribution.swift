/// A service's preference for nearby endpoints, which needs no outlier detection (Istio, labels and annotations).
enum TrafficDistribution: String {
  case close = "PreferClose"
  case sameZone = "PreferSameZone"
  case sameNode = "PreferSameNode"

  private static let annotation = "networking.istio.io/traffic-distribution"

  /// Reads Istio's annotation, falling back to the Service's `trafficDistribution` field.
  init?(_ annotations: [String: String], _ field: String?) {
    guard let written = annotations[Self.annotation] ?? field else { return nil }
    self.init(rawValue: written)
  }
}
