/// Says that a workload's node guards every port on which the workload listens, and how callers of the mesh reach the undeclared ones.
///
/// Tables, clusters and server names have the one port `number` for all of those. A call gets its real port with its endpoint.
public enum OtherPorts: String, Sendable, Codable {
  /// No call of the mesh is led there, as for a container of `docker compose run`.
  case guarded
  /// By its host's address, and by its service's name if that declares a port. It shares the host's network.
  case addressed
  /// By its service's name, and on its own host by its address. It is a container.
  case named

  /// Only a node writes it. Earlier versions take it for any label.
  public static let label: String = "mesh-node.io/other-ports"
  /// `attach --protocol tcp` writes it: nobody looks for HTTP on those ports, such as in the data connections of FTP.
  public static let opaqueLabel: String = "mesh-node.io/other-ports-opaque"
  public static let number: UInt16 = 0

  public init?(labels: [String: String]) { self.init(rawValue: labels[Self.label] ?? "") }

  public static func areReached(byLabels labels: [String: String]) -> Bool {
    (OtherPorts(labels: labels) ?? .guarded) != .guarded
  }

  public static func declaration(in labels: [String: String]) -> PortProtocol { labels[opaqueLabel] == nil ? .auto : .tcp }

  /// Splits a server name of the mesh port into its port, and the name that stands for the other ports of the same workload.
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

  /// A declared port, or any other where the workloads have those.
  public func port(_ number: UInt16) -> Port? {
    ports.first { $0.number == number } ?? otherPorts.map { Port(number: number, name: "", protocol: $0) }
  }

  /// It exists only so that calls to the addresses of workloads without a declared port have a cluster.
  public var isUnlisted: Bool { origin == .registration && ports.isEmpty && !allocatesAddress }
}

extension Endpoint {
  /// A Unix socket has no port either.
  public var isForOtherPorts: Bool { place.port == OtherPorts.number && place.mesh != nil }

  /// An endpoint of the other ports, at the port that was called.
  ///
  /// - Parameter isTunnel: its CONNECT names the port, so all ports can share a connection.
  public func at(_ port: UInt16, isTunnel: Bool) -> Endpoint {
    var route = mesh
    if !isTunnel, let name = route?.serverName { route?.serverName = "\(port)" + name.drop { $0 != "." } }
    let place = Place(
      key: key, address: address, port: port, workload: workload, isLocal: isLocal, mesh: route, locality: locality,
      poolKey: isTunnel && !isLocal ? key : key ^ UInt64(port) &* 0x9E37_79B9_7F4A_7C15)
    var endpoint = Endpoint(place, priority: priority, weight: weight, health: health)
    endpoint.side = side
    return endpoint
  }
}
