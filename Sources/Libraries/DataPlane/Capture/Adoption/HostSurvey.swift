import Networking

/// What runs on a host, and what the mesh has already: the input of `AdoptionPlanner`.
public struct HostSurvey: Sendable {
  /// A systemd unit, a container, or a process that is in neither.
  public struct Program: Sendable {
    public enum Kind: String, Codable, Sendable { case service, socket, timer, container, process, project }

    public let kind: Kind
    /// A unit's name with its suffix, a container's name, or `COMMAND[PID]`.
    public let id: String
    /// The name under which others know a container, such as that of its Compose service.
    public var alias: String?
    /// The first process of a container.
    public var process: Int32?
    /// The Compose project of a container.
    public var project: String?
    /// Selects a container of Nomad, or a pod, together with its replicas and successors.
    public var selector: ContainerSelector?
    /// The service that a socket or timer starts.
    public var starts: String?
    /// Whether the unit file was written by the operator rather than installed by a package.
    public var isLocal = false
    public var isAttached = false
    /// Why `attach` would refuse it.
    public var obstacle: String?
    /// Warnings about unit settings whose behaviour changes when traffic is captured.
    public var warnings: [String] = []
    /// Running services that systemd restarts with it.
    public var dependents: [String] = []
    /// The addresses of the program's listening TCP sockets.
    public var listeners: [SocketAddress] = []
    /// The container's ports that are published on the host.
    public var publishedPorts: Set<UInt16> = []
    public var datagramPorts: Set<UInt16> = []
    /// The remote addresses of the program's open connections, inbound and outbound.
    public var clients: [IPAddress] = []
    public var servers: [SocketAddress] = []

    public init(_ kind: Kind, _ id: String) {
      self.kind = kind
      self.id = id
    }

    /// Sorts its sockets into listeners, clients and servers.
    public mutating func add(tcp: [KernelSocket], udp: [KernelSocket]) {
      // Ignore Docker's embedded DNS server, which listens inside each container.
      listeners += tcp.filter { $0.state == .listening && $0.local.ip != .v4(0x7F00_000B) }.map(\.local)
      let ports = Set(listeners.map(\.port))
      for socket in tcp where socket.state == .established {
        if !ports.contains(socket.local.port) {
          servers.append(socket.remote)
        } else if let client = socket.remote.ip {
          clients.append(client)
        }
      }
      datagramPorts.formUnion(
        udp.filter { $0.state == .unconnected && $0.local.ip?.isLoopback == false }.compactMap(\.local.port))
    }
  }

  public let hostname: String
  public let node: String
  public let nodeAddress: IPAddress
  public var programs: [Program] = []
  /// The addresses of this host's interfaces, and those of all nodes.
  public var ownAddresses: Set<IPAddress> = []
  public var meshAddresses: Set<IPAddress> = []
  /// Secondary addresses of the node's interface, and keepalived's VIPs, that are in no allowed floating IP range.
  public var floatingAddresses: Set<IPAddress> = []
  /// The ports that the kernel chooses from for a program that names none.
  public var ephemeralPorts: ClosedRange<UInt16> = 32_768...60_999
  /// The namespace into which programs are adopted.
  public var namespace: String = "default"
  public var nameHolders: [NameHolder] = []
  /// STRICT PeerAuthentications and AuthorizationPolicies that are in force, as `kind/name`.
  public var guards: [String] = []
  /// The parts of the host that the survey could not inspect.
  public var gaps: [String] = []

  public init(hostname: String, node: String, nodeAddress: IPAddress) {
    self.hostname = hostname
    self.node = node
    self.nodeAddress = nodeAddress
  }

  /// The workloads of `namespace`.
  var workloads: [NameHolder] { nameHolders.filter { $0.namespace == namespace && $0.node != nil } }

  func isOwn(_ address: IPAddress) -> Bool { address.isLoopback || address == nodeAddress || ownAddresses.contains(address) }
}
