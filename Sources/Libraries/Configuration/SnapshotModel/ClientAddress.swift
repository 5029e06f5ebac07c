/// The address that an application sees as the client of calls through the mesh. A label of the workload chooses it.
public enum ClientAddress: String, Sendable, CaseIterable {
  /// That of the caller's host where capture allows it, else the node's. Never loopback.
  case caller
  /// The one that the application listens on. The default on loopback, where applications usually admit no other.
  case local

  public static let label = "mesh-node/client-address"

  public init?(labels: [String: String]) {
    guard let written = labels[Self.label] else { return nil }
    self.init(rawValue: written)
  }
}
