import Capture
import Membership
import MeshCompiler
import Networking
import Primitives
import Proxy
import SnapshotModel

/// The listeners that a node opens for a snapshot.
///
/// Workers share a port by `SO_REUSEPORT`. So if two different listeners of this node had the same address, the kernel would
/// not refuse the second one, but would split the connections between both. The plan therefore detects such a conflict itself,
/// and refuses the second listener.
struct ListenerPlan {
  private(set) var listeners: [ProxyListener] = []
  /// The listeners that cannot be opened because another listener of this node has their address.
  private(set) var refused: [ListenerStatus] = []
  /// The ports of Gateways that wait for their gateway's certificate.
  let withheld: Set<GatewayBinding>
  /// The planned listeners, keyed by port. Unix sockets are under 0.
  private var byPort: [UInt16: [ProxyListener]] = [:]

  init(
    _ snapshot: MeshSnapshot, host: String, secondHost: String? = nil, meshPort: UInt16, forwards: [WorkloadKey: [PortForward]],
    captures: [WorkloadKey: NetworkCapture] = [:], hostCaptures: [WorkloadKey: HostCaptureSettings] = [:],
    guardsPorts: Bool = false, withheld: Set<GatewayBinding> = []
  ) {
    self.withheld = withheld
    let hosts = NodeHosts(host, second: secondHost).all
    for host in hosts { add(.meshInbound, meshPort, on: host) }
    // Outbound ports take precedence over Gateway ports, since applications are already configured with them.
    for workload in snapshot.localWorkloads { addOutbound(workload, snapshot, host, forwards, captures, hostCaptures) }
    if guardsPorts || hostCaptures.values.contains(where: \.capturesInbound) {
      for address in Self.redirectTargets { add(.capturedInbound, HostRules.inboundPort, on: "\(address)") }
    }
    // Each place gets one listener, however many gateways share it, and a withheld place gets none.
    var handledPlaces: Set<GatewayBinding> = withheld
    for place in snapshot.gateways.map(\.place) where handledPlaces.insert(place).inserted {
      let kind: ProxyListener.Kind =
        place.isUDP ? .udpGateway(port: place.port, bind: place.bind) : .gateway(port: place.port, bind: place.bind)
      for host in place.bind.map({ [$0] }) ?? hosts { add(kind, place.port, on: host) }
    }
    for workload in snapshot.localWorkloads {
      let facts = snapshot.workloads[workload.workload]
      // Skip egress listeners for a workload in its own network namespace: on the host, only others could reach them.
      let hasOwnNetwork = WorkloadKey(facts).flatMap { captures[$0] } != nil
      for own in workload.listeners where !(own.isEgress && hasOwnNetwork) {
        let kind = ProxyListener.Kind.sidecar(workload: facts.key, bind: own.bind, port: own.port)
        if let address = SocketAddress(endpoint: own.bind, port: own.port), address.isInPrivateNetwork {
          let error = SystemError("listen in the own network of \(facts.key)", code: Self.notSupported)
          refused.append(ListenerStatus(listener: ProxyListener(kind, on: address), error: error))
        } else {
          add(kind, own.port, on: own.bind)
        }
      }
    }
  }

  /// - Parameter open: the listeners of the snapshot that is served until now.
  init(_ state: ProxyState, _ layout: SnapshotPublisher.Layout, _ local: WorkloadNeeds, open: [ListenerStatus]) {
    self.init(
      state.snapshot, host: layout.settings.localAddress, secondHost: layout.settings.secondAddress, meshPort: layout.meshPort,
      forwards: local.forwards, captures: local.captures, hostCaptures: local.hostCaptures,
      guardsPorts: state.localCallers != nil,
      withheld: Self.uncertifiedGateways(of: state.snapshot, state.identities, open: open))
  }

  /// The ports that stay closed because their gateway has no certificate for upstream calls yet. Open ports stay open.
  static func uncertifiedGateways(of snapshot: MeshSnapshot, _ identities: ProxyIdentities, open: [ListenerStatus]) -> Set<
    GatewayBinding
  > {
    let waiting = snapshot.gateways.filter { gateway in
      identities.workloads[snapshot.workloads[snapshot.localWorkloads[gateway.localWorkload].workload].key] == nil
    }
    return Set(waiting.map(\.place)).subtracting(open.lazy.filter { $0.error == nil }.compactMap(\.listener.gatewayPlace))
  }

  /// Adds the listeners through which a workload makes calls. They depend on whether it is captured in the host's network,
  /// captured in its own network, or uses an outbound port as its proxy. Forwarded ports come on top in each case.
  private mutating func addOutbound(
    _ workload: LocalWorkload, _ snapshot: MeshSnapshot, _ host: String, _ forwards: [WorkloadKey: [PortForward]],
    _ captures: [WorkloadKey: NetworkCapture], _ hostCaptures: [WorkloadKey: HostCaptureSettings]
  ) {
    let facts = snapshot.workloads[workload.workload]
    let key = WorkloadKey(facts)
    if let port = workload.outboundPort, let key, hostCaptures[key] != nil {
      for address in Self.redirectTargets {
        add(.captured(workload: facts.key), port, on: "\(address)")
        // The name server uses UDP, so it collides with none of the other listeners.
        listeners.append(ProxyListener(.names(workload: facts.key), on: .ip(address, port: port)))
      }
    } else if let port = workload.outboundPort, key.flatMap({ captures[$0] }) == nil {
      for address in OutboundPorts.addresses(ofNodeAt: host) { add(.outbound(workload: facts.key), port, on: address) }
    }
    guard let key else { return }
    for forward in forwards[key] ?? [] {
      add(.forward(workload: facts.key, host: forward.host, port: forward.target), forward.port, on: host)
    }
    guard let capture = captures[key] else { return }
    let place = "\(capture.address)"
    for port in PrivateNetwork.Port.calls where capture.ports.contains(port) {
      add(.captured(workload: facts.key), port, on: place)
    }
    for port in PrivateNetwork.Port.names where capture.ports.contains(port) {
      add(.names(workload: facts.key), port, on: place)
    }
    for port in PrivateNetwork.Port.inbound where capture.ports.contains(port) { add(.capturedInbound, port, on: place) }
  }

  /// The loopback addresses that this host has: IPv6 may be turned off.
  private static let redirectTargets = [IPAddress.loopback, .v6(high: 0, low: 1)].filter { address in
    (try? Listener.checkAvailable(.ip(address, port: 0))) != nil
  }

  private mutating func add(_ kind: ProxyListener.Kind, _ port: UInt16, on host: String) {
    guard let address = SocketAddress(endpoint: host, port: port) else { return }
    let listener = ProxyListener(kind, on: address)
    if let other = byPort[address.port ?? 0]?.first(where: { Self.collide($0, listener) }) {
      let error = SystemError("listen on \(address), \(other.kind.words)", code: Self.addressInUse)
      return refused.append(ListenerStatus(listener: listener, error: error))
    }
    byPort[address.port ?? 0, default: []].append(listener)
    listeners.append(listener)
  }

  private static let addressInUse: Int32 = 98
  private static let notSupported: Int32 = 95

  /// Whether two listeners on one port collide: at the same address, or by a wildcard address on a mesh or outbound port.
  private static func collide(_ a: ProxyListener, _ b: ProxyListener) -> Bool {
    guard a.isUDP == b.isUDP else { return false }
    guard a.address != b.address else { return true }
    guard a.address.port != nil, a.kind.isMeshOrOutboundPort || b.kind.isMeshOrOutboundPort else { return false }
    return [a, b].contains { $0.address.ip?.isUnspecified == true }
  }
}

extension ProxyListener {
  /// Whether readiness needs this listener. One workload's port must not take the whole node out of its load balancer.
  public var decidesReadiness: Bool {
    switch kind {
    case .meshInbound, .gateway: true
    case .capturedInbound: !address.isInPrivateNetwork
    // Another program may have the port of a UDP listener, and the node must still start.
    case .udpGateway, .outbound, .forward, .sidecar, .captured, .names: false
    }
  }
}

extension ProxyListener.Kind {
  fileprivate var isMeshOrOutboundPort: Bool {
    switch self {
    case .meshInbound, .outbound: true
    case .gateway, .udpGateway, .forward, .sidecar, .captured, .names, .capturedInbound: false
    }
  }

  /// Describes the listener in the error that says who has a port.
  fileprivate var words: String {
    switch self {
    case .meshInbound: "the mesh port"
    case .outbound(let workload): "the outbound port of \(workload)"
    case .forward(let workload, _, _): "a forwarded port of \(workload)"
    case .captured(let workload), .names(let workload): "the port for captured calls of \(workload)"
    case .capturedInbound: "the port for captured inbound connections"
    case .gateway, .udpGateway: "a port of a Gateway"
    case .sidecar(let workload, _, _): "a port that the Sidecar of \(workload) opens"
    }
  }
}

/// A port of the configuration that a node could not open.
public struct UnopenedPort: Codable, Sendable, Hashable {
  public var address: String
  public var reason: String
  /// The Gateways that need the port, as `namespace/name`; empty for a workload's port.
  public var gateways: [String]
  /// The workload whose Sidecar wants it, `namespace/name@node`.
  public var sidecarOf: String?

  init(_ port: DisplacedPort) {
    address = port.address
    reason = port.reason
    gateways = port.gateways
  }

  init(withheld place: GatewayBinding, _ snapshot: MeshSnapshot) {
    address = place.name
    reason = "its gateway has no certificate yet"
    gateways = snapshot.gateways(at: place)
  }

  init?(_ status: ListenerStatus, _ snapshot: MeshSnapshot) {
    guard let error = status.error else { return nil }
    address = status.listener.name
    reason = "\(error)"
    gateways = status.listener.gatewayPlace.map(snapshot.gateways(at:)) ?? []
    if case .sidecar(let workload, _, _) = status.listener.kind { sidecarOf = workload }
  }
}

extension MeshSnapshot {
  fileprivate func gateways(at place: GatewayBinding) -> [String] {
    Set(gateways.filter { $0.place == place }.flatMap(\.gateways)).sorted()
  }
}
