import Glibc

/// A container as Docker's Engine API describes it.
public struct EngineContainer: Sendable {
  /// An entry of `GET /containers/json`.
  public struct Summary: Decodable {
    private enum CodingKeys: String, CodingKey { case id = "Id", names = "Names", labels = "Labels" }

    public let id: String
    public let labels: [String: String]?
    private let names: [String]?

    /// Docker also lists the aliases of links, such as `/web/db`.
    public var name: String? { names?.map { String($0.drop { $0 == "/" }) }.first { !$0.contains("/") } }
  }

  /// `GET /containers/ID/json`
  public struct Details: Decodable {
    private enum CodingKeys: String, CodingKey {
      case state = "State", config = "Config", hostConfig = "HostConfig", network = "NetworkSettings"
    }

    fileprivate let state: State
    fileprivate let config: Ports?
    fileprivate let hostConfig: Ports?
    fileprivate let network: Ports?
  }

  fileprivate struct State: Decodable {
    private enum CodingKeys: String, CodingKey { case process = "Pid" }

    let process: pid_t
  }

  /// By keys like `80/tcp`.
  fileprivate struct Ports: Decodable {
    private enum CodingKeys: String, CodingKey { case exposed = "ExposedPorts", bindings = "PortBindings", actual = "Ports" }

    let exposed: [String: [String: String]?]?
    let bindings: [String: [[String: String]]?]?
    /// While it runs, with the host ports that the engine has chosen.
    let actual: [String: [[String: String]]?]?
  }

  public let name: String
  public let labels: [String: String]
  /// nil while it is stopped.
  public let process: pid_t?
  /// Its published TCP ports, then those that it only exposes.
  public let ports: [UInt16]
  /// The container's port, by the host's. Ports that only one address of the host has are left out.
  public let published: [UInt16: UInt16]

  public init(name: String, labels: [String: String] = [:], _ details: Details) {
    func tcpPort(_ key: String) -> UInt16? { key.hasSuffix("/tcp") ? UInt16(key.dropLast("/tcp".count)) : nil }
    var published: [UInt16: UInt16] = [:]
    var bound: Set<UInt16> = []
    for (key, bindings) in [details.hostConfig?.bindings, details.network?.actual].compactMap(\.self).joined() {
      guard let port = tcpPort(key), let bindings, !bindings.isEmpty else { continue }
      bound.insert(port)
      for binding in bindings where ["", "0.0.0.0", "::"].contains(binding["HostIp"] ?? "") {
        if let outer = binding["HostPort"].flatMap({ UInt16($0) }), outer != 0 { published[outer] = port }
      }
    }
    self.name = name
    self.labels = labels
    self.published = published
    process = details.state.process > 0 ? details.state.process : nil
    ports = bound.sorted() + Set((details.config?.exposed ?? [:]).keys.compactMap(tcpPort)).subtracting(bound).sorted()
  }

  public var network: NetworkNamespace? { process.flatMap(NetworkNamespace.init) }
}
