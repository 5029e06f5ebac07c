import Glibc
import Networking
import Primitives
import SnapshotModel
import Traffic

/// One worker's socket of a gateway's UDP port. The kernel gives all datagrams of one client to the same worker.
final class UDPListener: EventHandler, TimerHandler {
  let port: ListeningPort
  private let worker: Worker
  private var socket: DatagramSocket?
  /// The socket after its handover to the next process. Replies to this process's flows are still sent on it.
  private var handedOver: Socket?
  private var registration: Registration?
  private var isYielding = false
  /// The flows that take datagrams.
  private var clients: [DatagramPath: UDPClientEnd] = [:]

  init(_ listener: ProxyListener, at address: SocketAddress, balance: ConnectionBalancer, _ worker: Worker) throws(SystemError)
  {
    let socket = try DatagramSocket.serving(at: address)
    let descriptor = socket.descriptor
    port = ListeningPort(nil, at: socket.address, for: listener, balance: balance, worker: worker)
    self.socket = consume socket
    self.worker = worker
    registration = try worker.loop.register(descriptor, self)
  }

  /// Stops reading. If the port was handed to the next process, existing flows still receive their pending replies.
  func close() {
    if let registration = registration.take() { worker.loop.deregister(registration) }
    if DescriptorStore.shared.isFrozen, let descriptor = socket?.descriptor,
      case let copy = fcntl(descriptor, F_DUPFD_CLOEXEC, 3), copy >= 0
    {
      handedOver = Socket(adopting: copy)
    } else {
      for client in Array(clients.values) { client.flow.end() }
    }
    socket = nil
    clients = [:]
  }

  func ready(_ readiness: Readiness) {
    guard !isYielding else { return }
    let buffer = worker.udp.buffer
    for _ in 0..<UDPLimits.datagramsPerTurn {
      switch socket?.nextArrival(into: buffer) {
      case .datagram(let count, let path)?: take(UnsafeRawBufferPointer(rebasing: buffer[..<count]), on: path)
      case .ignored?: continue
      case .none?, nil: return
      }
    }
    // More datagrams may be waiting, and edge-triggered epoll will not report them again.
    isYielding = true
    _ = worker.loop.schedule(after: .zero, self)
  }

  func timerFired(_ token: TimerToken) {
    isYielding = false
    ready(.readable)
  }

  private func take(_ datagram: UnsafeRawBufferPointer, on path: DatagramPath) {
    if worker.shared.overload.refusesAll(from: .overloaded, at: worker.loop.now) {
      return worker.udp.tally(atGateway: true, of: "").drop(.overflow)
    }
    if let client = clients[path] { return client.received(datagram) }
    let snapshot = worker.state.snapshot
    guard snapshot.gateways.indices.contains(port.gateway), case .udp(let routes) = snapshot.gateways[port.gateway].role else {
      return worker.udp.tally(atGateway: true, of: "").drop(.noRoute)
    }
    let plan = TCPRouter.route(routes, address: [], random: &worker.random)
    let number = port.address.port ?? 0
    var backend: (host: String, port: UInt16) = ("", 0)
    if case .forward(let index, _) = plan { backend = (snapshot.clusters[index].host, snapshot.clusters[index].port) }
    // Copy the datagram, because the flow evicted for this one may read into the same buffer.
    let first = Array(datagram)
    let flow = UDPFlow(
      counted: worker.udp.tally(atGateway: true, of: backend.host),
      isDNS: number == PendingDNSQueries.port || backend.port == PendingDNSQueries.port, worker)
    let client = UDPClientEnd(of: flow, on: path, at: self, waitingIn: worker.shared.overload.waitingDatagrams)
    clients[path] = client
    first.withUnsafeBytes(client.received)
    flow.open(
      client, from: DownstreamConnectionInfo(path.client, connectedTo: path.local, isTLS: false, on: port),
      for: TCPRouteInput(
        way: .decided(plan), request: TCPRequest(host: [], port: number),
        source: snapshot.localWorkloads[port.localWorkload].workload, sourceLocal: port.localWorkload))
  }

  /// False when the datagram is lost.
  func reply(_ datagram: [UInt8], on path: DatagramPath) -> Bool {
    guard let descriptor = socket?.descriptor ?? handedOver?.descriptor else { return false }
    return datagram.withUnsafeBytes { DatagramSocket.reply($0, on: path, by: descriptor) }
  }

  /// The client's next datagram begins a new flow.
  func forget(_ client: UDPClientEnd) {
    if clients[client.path] === client { clients[client.path] = nil }
  }
}
