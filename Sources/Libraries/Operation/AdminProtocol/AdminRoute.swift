/// A right of a client of the admin API.
public enum AdminPermission: String, Sendable {
  /// To see the state of the mesh, but no key or credential.
  case read
  /// To register and withdraw workloads. Without `administer`, only those of the user's grants.
  case register
  /// To change the mesh or a node, and to get keys and credentials.
  case administer
}

/// One route of the admin API. The server and the command line both use this declaration, so they agree on the path and the types.
public struct AdminRoute<Request, Response>: Sendable {
  public let method: String
  public let path: String
  public let permission: AdminPermission

  public init(_ method: String, _ path: String, _ permission: AdminPermission) {
    self.method = method
    self.path = path
    self.permission = permission
  }
}

/// The request of a route that reads no body.
public enum NoBody {}

/// The response of a route whose handler writes the bytes itself.
public enum RawBody {}

/// A response of one JSON value a line, which lasts until either side closes the connection.
public enum JSONLines<Line: Codable> {}
