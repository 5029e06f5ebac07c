import Networking
import Primitives
import SnapshotModel

/// The TCP and UDP ports at which one worker takes clients.
final class WorkerListeners {
  private var ports: [ProxyListener: ListeningPort] = [:]
  private var synQueues: [ProxyListener: SYNQueueReader] = [:]
  /// Made with the first UDP port or flow.
  private var udpIfUsed: UDPFlows?
  private(set) lazy var userCheck = PortUserCheck()

  subscript(listener: ProxyListener) -> ListeningPort? { ports[listener] }

  var all: [ProxyListener] { Array(ports.keys) }
  /// All listeners except those for the outbound traffic of local workloads.
  var ingress: [ProxyListener] { ports.filter { !$0.value.lendsIdentity }.map(\.key) }
  var meshPort: ListeningPort? { ports.values.first(where: \.isMeshInbound) }
  var udpTallies: [UDPTally] { udpIfUsed?.allTallies ?? [] }

  func udp(of worker: Worker) -> UDPFlows {
    let flows = udpIfUsed ?? UDPFlows(of: worker)
    udpIfUsed = flows
    return flows
  }

  func resolve(in state: ServingState) {
    for port in ports.values { port.resolve(in: state) }
  }

  // MARK: Opening and closing

  /// Listens at `address`; returns it with the port the kernel chose.
  func open(
    _ listener: ProxyListener, at address: SocketAddress, balance: ConnectionBalancer, on worker: Worker
  ) throws(SystemError) -> SocketAddress {
    if listener.isUDP {
      let datagrams = try UDPListener(listener, at: address, balance: balance, worker)
      udp(of: worker).listeners[listener] = datagrams
      add(datagrams.port, on: worker)
      return datagrams.port.address
    }
    let socket = try Listener(on: address, reusePort: true)
    let bound = socket.address
    let port = ListeningPort(socket, at: bound, for: listener, balance: balance, worker: worker)
    add(port, on: worker)
    try port.open()
    synQueues[listener] = SYNQueueReader(of: port, on: worker)
    return port.address
  }

  /// Registers a listener without a socket, so that this worker can receive connections that other workers accept.
  func share(_ listener: ProxyListener, at address: SocketAddress, balance: ConnectionBalancer, on worker: Worker) {
    guard ports[listener] == nil else { return }
    let port = ListeningPort(nil, at: address, for: listener, balance: balance, worker: worker)
    add(port, on: worker)
    synQueues[listener] = SYNQueueReader(of: port, on: worker)
  }

  private func add(_ port: ListeningPort, on worker: Worker) {
    ports[port.listener] = port
    port.resolve(in: worker.state)
  }

  /// Stops taking clients. Returns the port, whose connections are still open; nil if this worker does not have the listener.
  func close(_ listener: ProxyListener) -> ListeningPort? {
    synQueues.removeValue(forKey: listener)?.close()
    udpIfUsed?.listeners.removeValue(forKey: listener)?.close()
    guard let port = ports.removeValue(forKey: listener) else { return nil }
    port.drain()
    return port
  }

  // MARK: Calls to the proxy's own ports

  /// Whether passing a call from `port` through to this address would hang at a virtual address or loop for ever. This node's
  /// gateway is exempt: it has its own routes, so workloads call it like any server.
  func reachesNoServer(at address: SocketAddress, from port: ListeningPort) -> Bool {
    if port.isCapturedOutbound, address.ip?.isVirtual == true { return true }
    if port.isInContainer, let ip = address.ip?.unmapped, ip.isLoopback || ip.isUnspecified,
      PrivateNetwork.Port.all.contains(address.port ?? 0)
    {
      return true
    }
    return ports.values.contains { own in
      own.address.port == address.port && (own.address.ip == address.ip || own.isOnAnyAddress)
        && (port.isGateway || !own.isGateway) && own.isUDP == port.isUDP
    }
  }

  /// The destination of a `run --forward` port. Programs that honour `http_proxy` send requests for that port's address to the
  /// proxy, which must route them to the forwarded service.
  func forwardTarget(at address: IPAddress, port: UInt16) -> DownstreamConnectionInfo.Destination? {
    for open in ports.values where open.address.port == port {
      guard let target = open.listener.kind.forwardTarget(listeningAt: open.address, calledAt: address) else { continue }
      return DownstreamConnectionInfo.Destination(host: target.host, port: target.port)
    }
    return nil
  }
}
