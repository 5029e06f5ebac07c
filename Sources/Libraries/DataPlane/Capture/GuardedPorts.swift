/// Which ports of an attached unit or container are captured. Its options file says `all`, unless an earlier version has written it.
public enum GuardedPorts: String, Sendable {
  case all, declared

  public static let variable: String = "MESH_GUARDED_PORTS"
  /// Records that the socket units are in the service's slice. Earlier releases left them outside it.
  public static let socketsVariable: String = "MESH_OWNS_SOCKETS"

  var assignment: String { "\(Self.variable)=\(rawValue)" }
}
