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

/// Selects the objects that `HostGrants` restricts: all objects in a hardened cluster, and those of teams.
public struct HostConfinement: Sendable, Hashable {
  public var grants: HostGrants
  public var isHardened: Bool
  public var teams: Set<String>
  /// The root namespace needs no grant for scripts and local endpoints.
  public var rootNamespace = "istio-system"

  public init(_ grants: HostGrants = HostGrants(), isHardened: Bool = false, teams: Set<String> = []) {
    self.grants = grants
    self.isHardened = isHardened
    self.teams = teams
  }

  public var confinesAny: Bool { isHardened || !teams.isEmpty }
  public func confines(_ namespace: String) -> Bool { isHardened || teams.contains(namespace) }
  public func allowsScripts(in namespace: String) -> Bool { has(grants.scriptNamespaces, namespace) }
  public func allowsLocalEndpoints(in namespace: String) -> Bool { has(grants.localEndpointNamespaces, namespace) }

  private func has(_ leave: Set<String>, _ namespace: String) -> Bool {
    !confines(namespace) || namespace == rootNamespace || leave.contains(namespace) || leave.contains(HostGrants.everyNamespace)
  }
}
