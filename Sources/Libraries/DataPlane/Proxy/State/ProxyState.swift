import JOSE
import Networking
import Primitives
import SnapshotModel
import Traffic

/// The desired state of the data plane. Workers compare it with their current state and apply the difference.
public struct ProxyState: Sendable {
  public var snapshot: MeshSnapshot
  public var listeners: [ProxyListener]
  public var identities: ProxyIdentities
  /// The JWKS that were fetched for the snapshot's token rules.
  public var keySets: [TokenRule.KeySource: JSONWebKeySet]
  public var options: ProxyOptions
  public var challenges: [GatewayChallenge]
  /// The host-network workloads, as `namespace/name`, for which the client's source address can be preserved.
  public var transparentWorkloads: Set<String>
  /// The socket ownership of host-network workloads whose undeclared ports are captured, by `namespace/name`.
  public var socketOwners: [String: SocketOwnership] = [:]
  public var confinement: HostConfinement
  /// nil: every user of the host may call through the ports of every workload.
  public var portUsers: PortUsers?
  /// By team, the bytes that its plug-ins and scripts may use together.
  public var filterMemoryShares: [String: Int] = [:]
  /// The owner of each local workload's listeners, by `WorkloadFacts.key`. Where it gives nil, nothing is checked.
  public var application: @Sendable (String) -> (any ApplicationOwnership)? = { _ in nil }
  public var endings = ConnectionEndings()
  /// The nodes that are silent or lost, by address. Their endpoints are not healthy in `snapshot`.
  public var unreachedPeers: [String: Reach] = [:]

  public init(
    snapshot: MeshSnapshot, listeners: [ProxyListener] = [], identities: ProxyIdentities = ProxyIdentities(),
    keySets: [TokenRule.KeySource: JSONWebKeySet] = [:], options: ProxyOptions = ProxyOptions(),
    challenges: [GatewayChallenge] = [],
    transparentWorkloads: Set<String> = [], confinement: HostConfinement = HostConfinement(), portUsers: PortUsers? = nil
  ) {
    self.portUsers = portUsers
    self.confinement = confinement
    self.transparentWorkloads = transparentWorkloads
    self.snapshot = snapshot
    self.listeners = listeners
    self.identities = identities
    self.keySets = keySets
    self.challenges = challenges
    self.options = options
  }
}

/// An address that the proxy listens on, and the kind of connections it accepts.
public struct ProxyListener: Sendable, Hashable {
  public enum Kind: Sendable, Hashable {
    /// The explicit outbound port of one local workload, by `WorkloadFacts.key`: the source identity is certain.
    case outbound(workload: String)
    /// A port or Unix socket of this node's gateway workload, as `GatewayListener.place` names it.
    case gateway(port: UInt16, bind: String? = nil)
    /// A UDP port of this node's gateway workload.
    case udpGateway(port: UInt16, bind: String? = nil)
    /// The mesh port: mTLS, the destination workload chosen by server name.
    case meshInbound
    /// A local workload's port that forwards connections of any protocol to a fixed mesh host and port.
    case forward(workload: String, host: String, port: UInt16)
    /// Receives a local workload's transparently captured outbound connections.
    case captured(workload: String)
    /// Receives a local workload's captured DNS queries.
    case names(workload: String)
    /// Where TPROXY delivers connections from outside the mesh to ports of captured workloads.
    case capturedInbound
    /// A port that a Sidecar opens for one local workload (`LocalWorkload.listeners`).
    case sidecar(workload: String, bind: String, port: UInt16)
  }
  public var kind: Kind
  /// The address to bind. With port 0 the kernel chooses a port, which `ListenerStatus` reports.
  public var address: SocketAddress

  /// Whether one worker serves the listener alone, because the kernel would not spread its traffic or there is little.
  var isOfOneWorker: Bool { if case .names = kind { true } else { address.ip == nil } }

  public var isUDP: Bool { if case .udpGateway = kind { true } else { false } }
  /// The address formatted for display.
  public var name: String { isUDP ? "\(address)/udp" : "\(address)" }

  /// Nil for a port that is no gateway's.
  public var gatewayPlace: GatewayBinding? {
    switch kind {
    case .gateway(let port, let bind), .udpGateway(let port, let bind): GatewayBinding(port: port, bind: bind, isUDP: isUDP)
    default: nil
    }
  }

  public init(_ kind: Kind, on address: SocketAddress) {
    self.kind = kind
    self.address = address
  }
}

/// The outcome for one wanted listener.
public struct ListenerStatus: Sendable, Hashable {
  public var listener: ProxyListener
  /// Where it listens, with the port the kernel chose; nil when it could not be opened.
  public var address: SocketAddress?
  /// Why it could not be opened; tried again with the next state.
  public var error: SystemError?

  public init(listener: ProxyListener, address: SocketAddress? = nil, error: SystemError? = nil) {
    self.listener = listener
    self.address = address
    self.error = error
  }
}

/// The outcome of `publish`. Every worker serves the new state, except for listeners whose status has an error.
public struct PublishResult: Sendable, Hashable {
  public var revision: UInt64
  public var registryVersion: UInt64
  public var listeners: [ListenerStatus]

  public var failures: [ListenerStatus] { listeners.filter { $0.error != nil } }
  /// The address of the first open listener of a kind.
  public func address(of kind: ProxyListener.Kind) -> SocketAddress? {
    listeners.first { $0.listener.kind == kind && $0.address != nil }?.address
  }
}

extension ProxyListener.Kind {
  /// The destination of a port forwarding listener; nil for other listeners, or if it is not bound to the called address.
  public func forwardTarget(listeningAt own: SocketAddress, calledAt address: IPAddress) -> (host: [UInt8], port: UInt16)? {
    guard case .forward(_, let host, let port) = self, let own = own.ip, own == address || own.isUnspecified else { return nil }
    return (Array(host.utf8), port)
  }
}
