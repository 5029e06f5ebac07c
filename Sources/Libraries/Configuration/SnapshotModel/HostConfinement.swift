import Primitives

/// The host resources that a node's cluster file permits configuration objects to access.
public struct HostGrants: Sendable, Hashable {
  /// The wildcard that matches every namespace.
  public static let everyNamespace = "*"

  public var fileRoots = PathRoots()
  public var socketRoots = PathRoots()
  public var scriptNamespaces: Set<String> = []
  public var localEndpointNamespaces: Set<String> = []

  public init() {}
}

/// One thing on the nodes' hosts that the objects of one namespace may use.
public struct HostPermission: Sendable, Hashable {
  /// The key of the cluster file that permits the same. The raw values are stored in the Raft log.
  public enum Setting: String, Sendable {
    case fileRoots, socketRoots, scriptNamespaces, localEndpointNamespaces
  }

  public let setting: Setting
  public let namespace: String
  /// The file or socket, exactly as objects write it; otherwise empty.
  public let path: String

  public init(_ setting: Setting, in namespace: String, path: String = "") {
    self.setting = setting
    self.namespace = namespace
    self.path = path
  }
}

/// What configuration objects may use of a node's host.
public struct HostConfinement: Sendable, Hashable {
  public var grants: HostGrants
  /// What the objects of an upgraded cluster were using. It never holds for a team.
  public var migrated: Set<HostPermission>
  public var teams: Set<String>
  /// The root namespace needs no grant for scripts and local endpoints.
  public var rootNamespace = "istio-system"

  public init(_ grants: HostGrants = HostGrants(), migrated: Set<HostPermission> = [], teams: Set<String> = []) {
    self.grants = grants
    self.migrated = migrated
    self.teams = teams
  }

  public func allowsLocalEndpoints(in namespace: String) -> Bool {
    allows(HostPermission(.localEndpointNamespaces, in: namespace))
  }

  public func allows(_ wanted: HostPermission) -> Bool {
    let namespace: String = wanted.namespace
    if migrated.contains(wanted), !teams.contains(namespace) { return true }
    func isAmong(_ listed: Set<String>) -> Bool {
      namespace == rootNamespace || listed.contains(namespace) || listed.contains(HostGrants.everyNamespace)
    }
    return switch wanted.setting {
    case .fileRoots: wanted.path.hasPrefix("/") && grants.fileRoots.place(of: wanted.path, for: namespace) != nil
    case .socketRoots: grants.socketRoots.place(of: wanted.path, for: namespace) != nil
    case .scriptNamespaces: isAmong(grants.scriptNamespaces)
    case .localEndpointNamespaces: isAmong(grants.localEndpointNamespaces)
    }
  }
}
