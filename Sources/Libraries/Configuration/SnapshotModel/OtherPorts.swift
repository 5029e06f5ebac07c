/// Marks a workload whose node enforces policy on every port it listens on, and says how mesh clients reach its undeclared ports.
///
/// In tables, clusters and server names, the port `number` stands for all undeclared ports. The real port is filled in for each call.
public enum OtherPorts: String, Sendable, Codable {
  /// Mesh calls never reach the undeclared ports, as for a container of `docker compose run`.
  case guarded
  /// A host-network workload, reached by its host's address, and by its service's name if that declares a port.
  case addressed
  /// A container, reached by its service's name and, from its own host, by its address.
  case named

  /// Only a node writes this label.
  public static let label: String = "mesh-node.io/other-ports"
  /// Set by `attach --protocol tcp`. It disables HTTP detection on undeclared ports, such as FTP's data ports.
  public static let opaqueLabel: String = "mesh-node.io/other-ports-opaque"
  public static let number: UInt16 = 0

  public init?(labels: [String: String]) { self.init(rawValue: labels[Self.label] ?? "") }

  public static func areReached(byLabels labels: [String: String]) -> Bool {
    (OtherPorts(labels: labels) ?? .guarded) != .guarded
  }

  public static func declaration(in labels: [String: String]) -> PortProtocol { labels[opaqueLabel] == nil ? .auto : .tcp }

  /// Splits a mesh SNI name into its port and the SNI name that represents the workload's undeclared ports.
  public static func split(serverName: [UInt8]) -> (port: UInt16, name: [UInt8])? {
    let digits = serverName.prefix { $0 != UInt8(ascii: ".") }
    let text = String(decoding: digits, as: UTF8.self)
    guard let port = UInt16(text), text == "\(port)" else { return nil }
    return (port, Array("\(number)".utf8) + serverName[digits.endIndex...])
  }
}

extension Service {
  /// The ports that have routes.
  public var routedPorts: [Port] { ports + [port(OtherPorts.number)].compactMap(\.self) }

  /// Returns a declared port, or an undeclared one if the workloads accept calls on those.
  public func port(_ number: UInt16) -> Port? {
    ports.first { $0.number == number } ?? otherPorts.map { Port(number: number, name: "", protocol: $0) }
  }

  /// Whether this is a hidden service, which only gives a cluster to calls by IP to workloads with no declared port.
  public var isUnlisted: Bool { origin == .registration && ports.isEmpty && !allocatesAddress }
}

extension Endpoint {
  /// Whether the endpoint stands for undeclared ports. The port alone does not tell, as a Unix socket has none either.
  public var isForOtherPorts: Bool { place.port == OtherPorts.number && place.mesh != nil }

  /// Copies an endpoint that stands for undeclared ports, filling in the port that was called.
  ///
  /// - Parameter isTunnel: true if the call is a tunnel. Its CONNECT request names the port, so all ports can share a connection.
  public func at(_ port: UInt16, isTunnel: Bool) -> Endpoint {
    var route = mesh
    if !isTunnel, let name = route?.serverName { route?.serverName = "\(port)" + name.drop { $0 != "." } }
    // Only a tunnel to another node shares connections between ports. Otherwise the port is hashed into the pool's key.
    let sharesConnections: Bool = isTunnel && !isLocal
    let place = Place(
      key: key, address: address, port: port, workload: workload, isLocal: isLocal, mesh: route, locality: locality,
      poolKey: sharesConnections ? key : key ^ UInt64(port) &* 0x9E37_79B9_7F4A_7C15)
    var endpoint = Endpoint(place, priority: priority, weight: weight, health: health)
    endpoint.side = side
    return endpoint
  }
}
