/// What the compiler keeps at most.
enum CompilerLimits {
  /// Names outside the mesh whose addresses are endpoints, and are kept known.
  static let resolvedNamesMax = 4_096
  /// Headers with claims that one login reserves at other Gateways. Every request at a gateway is searched for each.
  static let claimHeadersMax: Int = 32
  /// Identities in whose name a node tries to fetch one JWKS from a service of the mesh. They share the time of one attempt.
  static let keyCallersMax = 8
  /// Destinations whose answers are remembered for one kind of client: beyond it they are looked up anew.
  static let answersMax = 65_536
  /// Destinations of one virtual host that are searched one by one: beyond it they get an index.
  static let searchedDestinationsMax = 256
  /// Bytes of routes that stand behind the hosts of other Gateways, on all ports of one workload: as much as the default budget.
  static let sharedRouteBytesMax = 512 << 20
  /// Hosts that may come, go or get other names in one snapshot and still be changed in place. Each wildcard among them has all
  /// wildcards of its port indexed again, so beyond it tables are put together anew.
  static let renamedHostsMax = 256
  /// How long a route waits for the service that decides about its requests: the Gateway API names no time, and a client would not wait
  /// for longer.
  static let externalAuthTime: Duration = .seconds(10)
}
