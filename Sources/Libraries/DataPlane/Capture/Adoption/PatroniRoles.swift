/// The service names for Patroni's primary and replicas, whose endpoints follow health checks of its REST API.
struct PatroniRoles {
  /// The name of the service that contains all members of the Patroni cluster.
  static let members: String = "pg"
  private static let usualPort: UInt16 = 8008

  private let api: UInt16?
  private let service: String
  private let primary: String
  private let replicas: String

  /// - Parameter isFree: tells whether a service name is still unused.
  init(of service: String, ports: [UInt16], isFree: (String) -> Bool) {
    let takesUsualNames = service == Self.members && isFree("db") && isFree("db-replicas")
    self.service = service
    api = if ports.contains(Self.usualPort) { Self.usualPort } else if ports.count == 2 { ports.max() } else { nil }
    primary = takesUsualNames ? "db" : "\(service)-primary"
    replicas = takesUsualNames ? "db-replicas" : "\(service)-replicas"
  }

  var arguments: [String] {
    guard let api else { return [] }
    return [
      "--health-port", "\(api)", "--service-check", "\(primary)=\(api)/primary", "--service-check",
      "\(replicas)=\(api)/replica", "--end-connections",
    ]
  }

  var warning: String {
    let roles =
      api == nil
      ? "no port of Patroni's API was found to tell the primary by"
      : "\(primary) leads to the primary, and \(replicas) to the others"
    return "\(service) leads to any member; \(roles); see tasks/postgresql.md in the manual"
  }
}
