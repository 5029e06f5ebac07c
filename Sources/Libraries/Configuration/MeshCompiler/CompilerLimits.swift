/// The compiler's resource limits.
enum CompilerLimits {
  /// The most external DNS names that are kept resolved as endpoints.
  static let resolvedNamesMax = 4_096
  /// The most claim headers that one login policy reserves on other Gateways. Every gateway request is scanned for each.
  static let claimHeadersMax: Int = 32
  /// The most workload identities that a node tries when fetching a JWKS from a mesh service. They share one timeout.
  static let keyCallersMax = 8
  /// The most resolved destinations cached for one kind of client. Further ones are resolved each time.
  static let answersMax = 65_536
  /// The most destinations per virtual host that are searched linearly. With more, an index is built.
  static let searchedDestinationsMax = 256
  /// The most bytes of routes copied to other Gateways' hosts, across one workload's ports. It equals the default budget.
  static let sharedRouteBytesMax = 512 << 20
  /// The most hosts that one snapshot adds, removes or renames incrementally. Each wildcard reindexes all wildcards on its port,
  /// so beyond this the tables are rebuilt.
  static let renamedHostsMax = 256
  /// The timeout for a route's external authorizer. The Gateway API specifies none, and clients would not wait longer.
  static let externalAuthTime: Duration = .seconds(10)
}
