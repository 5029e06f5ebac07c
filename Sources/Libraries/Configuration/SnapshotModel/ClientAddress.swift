/// The address that an application sees as the client of calls through the mesh. A label of the workload chooses it.
public enum ClientAddress: String, Sendable, CaseIterable {
  /// The address of the caller's host if capture allows it, or else the node's. Never loopback.
  case caller
  /// The application's own listening address. The default on loopback, where applications usually accept no other.
  case local

  public static let label = "mesh-node/client-address"

  public init?(labels: [String: String]) {
    guard let written = labels[Self.label] else { return nil }
    self.init(rawValue: written)
  }
}
