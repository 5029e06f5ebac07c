import Glibc
import Networking
import Primitives

/// A container as Docker's Engine API describes it.
public struct EngineContainer: Sendable, Codable {
  /// An entry of `GET /containers/json`.
  public struct Summary: Decodable {
    private enum CodingKeys: String, CodingKey {
      case id = "Id", names = "Names", labels = "Labels", network = "NetworkSettings"
    }

    public let id: String
    public let labels: [String: String]?
    private let names: [String]?
    private let network: Networks?

    public var addresses: [String] { network?.addresses ?? [] }

    /// Docker also lists the aliases of links, such as `/web/db`.
    public var name: String? { names?.map { String($0.drop { $0 == "/" }) }.first { !$0.contains("/") } }
  }

  /// `GET /containers/ID/json`, which Docker's own file `config.v2.json` resembles.
  public struct Details: Decodable {
    private enum CodingKeys: String, CodingKey {
      case name = "Name", state = "State", config = "Config", hostConfig = "HostConfig", network = "NetworkSettings"
    }

    fileprivate let name: String?
    fileprivate let state: State
    fileprivate let config: Settings?
    fileprivate var hostConfig: Settings?
    fileprivate let network: Settings?
    fileprivate let networks: Networks?

    public init(from decoder: any Decoder) throws {
      let fields = try decoder.container(keyedBy: CodingKeys.self)
      name = try fields.decodeIfPresent(String.self, forKey: .name)
      state = try fields.decode(State.self, forKey: .state)
      config = try fields.decodeIfPresent(Settings.self, forKey: .config)
      hostConfig = try fields.decodeIfPresent(Settings.self, forKey: .hostConfig)
      network = try fields.decodeIfPresent(Settings.self, forKey: .network)
      networks = try fields.decodeIfPresent(Networks.self, forKey: .network)
    }
  }

  fileprivate struct State: Decodable {
    private enum CodingKeys: String, CodingKey {
      case process = "Pid", health = "Health", isPaused = "Paused", status = "Status"
    }

    struct Health: Decodable {
      private enum CodingKeys: String, CodingKey { case status = "Status", failingStreak = "FailingStreak" }

      let status: String?
      let failingStreak: Int?
    }

    let process: pid_t
    let health: Health?
    let isPaused: Bool?
    let status: String?
  }

  fileprivate struct Networks: Decodable {
    private enum CodingKeys: String, CodingKey { case all = "Networks" }

    struct Network: Decodable {
      private enum CodingKeys: String, CodingKey { case v4 = "IPAddress", v6 = "GlobalIPv6Address", aliases = "Aliases" }

      let v4: String?
      let v6: String?
      let aliases: [String]?
    }

    let all: [String: Network?]?

    private var sorted: [Network] { (all ?? [:]).sorted { $0.key < $1.key }.compactMap(\.value) }
    var addresses: [String] { sorted.flatMap { [$0.v4, $0.v6] }.compactMap(\.self).filter { !$0.isEmpty } }
    var aliases: [String] { sorted.flatMap { $0.aliases ?? [] } }
  }

  /// Additional properties that the runtime hook of earlier releases does not send.
  public struct Extras: Sendable, Codable, Equatable {
    public var addresses: [String] = []
    var aliases: [String] = []
    /// Whether the container is about to start. Compose creates a replacement before it stops the old container.
    public var isPending: Bool = false
    /// Whether a health probe failed. Docker's status is also "starting" after a daemon restart, and "unhealthy" after a pause.
    public var hasFailedProbe: Bool = false
    /// Whether the container's name, or its service's name, would collide with another in the mesh.
    public var hasRivalName: Bool = false
    public var hasRivalService: Bool = false
  }

  fileprivate struct HealthCheck: Decodable {
    private enum CodingKeys: String, CodingKey { case test = "Test" }

    let test: [String]?
  }

  /// A state reported by the engine in which a running container should get no requests.
  public enum Condition: String, Sendable, Codable { case starting, unhealthy, paused }

  /// The fields of `Config`, `HostConfig` and `NetworkSettings`. Ports have keys like `80/tcp`.
  public struct Settings: Decodable {
    private enum CodingKeys: String, CodingKey {
      case exposed = "ExposedPorts", bindings = "PortBindings", actual = "Ports", labels = "Labels", healthCheck = "Healthcheck"
      case networkMode = "NetworkMode", runtime = "Runtime", stopSignal = "StopSignal", environment = "Env"
      case hostname = "Hostname", publishesAll = "PublishAllPorts"
    }

    fileprivate let healthCheck: HealthCheck?
    let labels: [String: String]?
    let networkMode: String?
    let runtime: String?
    let stopSignal: String?
    let hostname: String?
    let environment: [String]?
    let exposed: [String: [String: String]?]?
    let bindings: [String: [[String: String]]?]?
    let publishesAll: Bool?
    /// The port bindings of the running container, including the host ports that the engine chose.
    let actual: [String: [[String: String]]?]?
  }

  /// A container port that is published on the host.
  struct Binding {
    let address: String
    let outer: UInt16?
    let inner: UInt16
  }

  private static let wildcards: Set<String> = ["", "0.0.0.0", "::"]

  public let name: String
  public let labels: [String: String]
  /// nil while it is stopped.
  public private(set) var process: pid_t?
  /// Why the container should get no requests; nil if it is ready.
  public private(set) var condition: Condition?
  /// Such as `host` or `container:ID`.
  public let networkMode: String
  public let runtime: String?
  /// By name or number; nil for SIGTERM.
  private let stopSignal: String?
  /// Its published TCP ports, then those that it only exposes.
  public let ports: [UInt16]
  /// Maps host ports to container ports, omitting ports that are published on only one host address.
  public let published: [UInt16: UInt16]
  /// The container ports that are published on each host address. The runtime hook of earlier releases does not send them.
  private var portsByHostAddress: [String: Set<UInt16>]?
  /// The part of `published` on each wildcard that names an address family.
  private let publishedByFamily: [String: [UInt16: UInt16]]?
  private var storedExtras: Extras?

  public var extras: Extras {
    get { storedExtras ?? Extras() }
    set { storedExtras = newValue }
  }

  init(
    name: String, labels: [String: String], process: pid_t?, condition: Condition?, networkMode: String, bindings: [Binding],
    exposed: [UInt16], runtime: String? = nil, stopSignal: String? = nil
  ) {
    let bound = Set(bindings.map(\.inner))
    var published: [UInt16: UInt16] = [:]
    var publishedByFamily: [String: [UInt16: UInt16]] = [:]
    for binding in bindings where Self.wildcards.contains(binding.address) {
      guard let outer = binding.outer, outer != 0 else { continue }
      published[outer] = binding.inner
      if !binding.address.isEmpty { publishedByFamily[binding.address, default: [:]][outer] = binding.inner }
    }
    self.name = name
    self.labels = labels
    self.process = process
    self.condition = condition
    self.networkMode = networkMode
    self.runtime = runtime
    self.stopSignal = stopSignal
    self.published = published
    self.publishedByFamily = publishedByFamily
    portsByHostAddress = Self.portsByHostAddress(in: bindings)
    ports = bound.sorted() + Set(exposed).subtracting(bound).sorted()
  }

  public init(name: String, labels: [String: String] = [:], _ details: Details) {
    let actual = Self.bindings(in: details.network?.actual)
    var bindings = Self.bindings(in: details.hostConfig?.bindings) + actual
    let exposed = (details.config?.exposed ?? [:]).keys.flatMap(Self.tcpPorts)
    if details.hostConfig?.publishesAll == true {
      bindings += Set(exposed).subtracting(bindings.map(\.inner)).map { Binding(address: "", outer: nil, inner: $0) }
    }
    let completed = NomadTask.adding(to: PodmanPod.adding(to: labels, of: name, hostname: details.config?.hostname)) { name in
      details.config?.environment?.last { $0.hasPrefix("\(name)=") }.map { String($0.dropFirst(name.count + 1)) }
    }
    let condition: Condition? = details.state.isPaused == true ? .paused : details.state.health?.status.flatMap(Condition.init)
    self.init(
      name: name, labels: completed, process: details.state.process > 0 ? details.state.process : nil,
      condition: condition,
      networkMode: details.hostConfig?.networkMode ?? "", bindings: bindings, exposed: exposed,
      runtime: details.hostConfig?.runtime, stopSignal: details.config?.stopSignal)
    // The engine may bind a requested port to loopback by its own default, and binds none on an internal network.
    if ["running", "paused"].contains(details.state.status) { portsByHostAddress = Self.portsByHostAddress(in: actual) }
    extras.addresses = details.networks?.addresses ?? []
    extras.aliases = details.networks?.aliases ?? []
    extras.isPending = ["created", "restarting"].contains(details.state.status)
    extras.hasFailedProbe = (details.state.health?.failingStreak ?? 0) > 0
  }

  /// Reads Docker's files for a container that waits to be started, since the engine answers no queries about it then.
  public init(starting process: pid_t, _ stored: Details, hostConfig: Settings) {
    var details = stored
    details.hostConfig = hostConfig
    self.init(name: String((stored.name ?? "").drop { $0 == "/" }), labels: stored.config?.labels ?? [:], details)
    self.process = process
    let hasHealthCheck: Bool = (stored.config?.healthCheck?.test?.first ?? "NONE") != "NONE"
    condition = hasHealthCheck ? .starting : nil
  }

  private static func bindings(in table: [String: [[String: String]]?]?) -> [Binding] {
    (table ?? [:]).flatMap { key, list -> [Binding] in
      guard let port = tcpPorts(key).first else { return [] }
      return (list ?? []).map {
        Binding(address: $0["HostIp"] ?? "", outer: $0["HostPort"].flatMap { UInt16($0) }, inner: port)
      }
    }
  }

  private static func portsByHostAddress(in bindings: [Binding]) -> [String: Set<UInt16>] {
    Dictionary(grouping: bindings, by: \.address).mapValues { Set($0.map(\.inner)) }
  }

  /// The TCP ports of a key such as `80/tcp`. Compose leaves out `/tcp`, and writes a range as `8000-8010`.
  private static func tcpPorts(_ key: String) -> [UInt16] {
    let parts = key.split(separator: "/")
    let bounds = (parts.first ?? "").split(separator: "-").map { UInt16($0) }
    guard parts.count == 1 || parts.last == "tcp", let first = bounds.first ?? nil, let last = bounds.last ?? nil, 0 < first,
      first <= last
    else { return [] }
    return Array(first...last)
  }

  /// `published` at an address of the host. Docker 26 can choose a host port for IPv6 that another container has for IPv4.
  public func published(at address: IPAddress) -> [UInt16: UInt16] {
    let ofFamily = publishedByFamily?[address.isV6 ? "::" : "0.0.0.0"] ?? [:]
    // The bindings of the address's family replace all others of the same container ports.
    let containerPortsOfFamily = Set(ofFamily.values)
    return published.filter { !containerPortsOfFamily.contains($0.value) }.merging(ofFamily) { $1 }
  }

  /// The container ports that are published on all addresses of the host, or on one that is not local.
  public func publishedPorts(besidesOn isLocal: (IPAddress) -> Bool) -> Set<UInt16> {
    guard let portsByHostAddress else { return Set(published.values) }
    return Set(portsByHostAddress.filter { address, _ in IPAddress(address).map(isLocal) != true }.values.joined())
  }

  public func hasOtherBindings(than other: EngineContainer) -> Bool { portsByHostAddress != other.portsByHostAddress }

  /// Whether the signal stops the container. Others, such as SIGHUP for nginx, leave it in service.
  public func isStopped(by signal: Int32) -> Bool {
    let named = ["HUP": SIGHUP, "INT": SIGINT, "QUIT": SIGQUIT, "USR1": SIGUSR1, "USR2": SIGUSR2, "WINCH": SIGWINCH]
    let configured = stopSignal.flatMap { Int32($0) ?? named[String($0.uppercased().trimmingPrefix("SIG"))] }
    return [configured, SIGTERM, SIGKILL].contains(signal)
  }

  /// Whether the container shares the network namespace of another container.
  public var isGuestInNetwork: Bool { networkMode.hasPrefix("container:") }

  /// Why the container should get no requests; nil if it is ready.
  ///
  /// - Parameter wasHealthy: true if this process has passed the engine's check before. It then stays ready until a probe fails or it is paused.
  public func condition(wasHealthy: Bool) -> Condition? {
    let staysReady: Bool = wasHealthy && condition != .paused && !extras.hasFailedProbe
    return staysReady ? nil : condition
  }

  /// Its name as a workload.
  public var workloadName: String {
    extras.hasRivalName || ServiceName.isCut(name) ? ServiceName.distinct(of: name) : ServiceName.made(of: name)
  }

  /// Returns a copy that records whether its names collide with those of the other containers.
  public func among(_ others: [EngineContainer]) -> EngineContainer {
    var container = self
    container.extras.hasRivalName = ServiceName.hasRival(name, among: others.map(\.name))
    container.extras.hasRivalService = ServiceName.hasRival(
      ComposeProject.service(of: self), among: others.map(ComposeProject.service))
    return container
  }

  public func hasOtherRivals(than other: EngineContainer) -> Bool {
    (extras.hasRivalName, extras.hasRivalService) != (other.extras.hasRivalName, other.extras.hasRivalService)
  }

  public var project: String? { labels[ComposeLabel.project] }

  public var network: NetworkNamespace? { process.flatMap(NetworkNamespace.init) }
}

extension [EngineContainer] {
  /// The containers sorted by name, with those that share another container's network namespace last.
  public var ownersFirst: [EngineContainer] {
    func rank(_ container: EngineContainer) -> (Int, String) { (container.isGuestInNetwork ? 1 : 0, container.name) }
    return sorted { rank($0) < rank($1) }
  }

  /// One running container per network namespace, to become its workload: the namespace's owner, or else the first.
  public var oneForEachNetwork: [EngineContainer] {
    var seen: Set<NetworkNamespace> = []
    return ownersFirst.filter { container in
      guard let network = container.network else { return false }
      return seen.insert(network).inserted
    }
  }
}
