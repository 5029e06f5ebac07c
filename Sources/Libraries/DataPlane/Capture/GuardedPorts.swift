/// Which ports of an attached unit or container are captured. Its options file says `all`, unless an earlier version has written it.
public enum GuardedPorts: String, Sendable {
  case all, declared

  public static let variable: String = "MESH_GUARDED_PORTS"
  /// Earlier versions have left a service's socket units outside its slice.
  public static let socketsVariable: String = "MESH_OWNS_SOCKETS"

  var assignment: String { "\(Self.variable)=\(rawValue)" }
}
