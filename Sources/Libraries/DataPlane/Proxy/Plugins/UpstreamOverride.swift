import Networking
import SnapshotModel
import Traffic

/// The endpoint that a script has chosen for a request, among those of its route's cluster (Envoy, `setUpstreamOverrideHost`).
struct UpstreamOverride {
  private let address: IPAddress
  /// nil matches no endpoint, as in Envoy.
  private let port: UInt16?
  /// Whether the request fails if the endpoint is unavailable, instead of falling back to load balancing.
  private let isStrict: Bool

  /// nil for a text that is no IP address, with or without a port.
  init?(_ text: String, isStrict: Bool) {
    let whole = try? SocketAddress(parsing: text)
    guard let address = whole?.ip ?? IPAddress(text) else { return nil }
    self.address = address
    port = whole?.port
    self.isStrict = isStrict
  }

  func apply(to request: inout PickRequest, among endpoints: [Endpoint]) {
    let chosen = endpoints.first { $0.port == port && IPAddress($0.address) == address }
    if chosen != nil || isStrict { request.preferred = chosen?.key }
    request.insists = isStrict
  }
}
