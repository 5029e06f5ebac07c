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
  /// The socket once the next process reads it: replies to this one's flows still leave by it.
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

  /// Reads no more. Flows of a port that stays open in the next process get the replies that they wait for.
  func close() {
    if let registration { worker.loop.deregister(registration) }
    registration = nil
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
    // More may wait, and no edge will come for those.
    isYielding = true
    _ = worker.loop.schedule(after: .zero, self)
  }

  func timerFired(_ token: TimerToken) {
    isYielding = false
    ready(.readable)
  }

  private func take(_ datagram: UnsafeRawBufferPointer, on path: DatagramPath) {
    guard worker.overload.level < .overloaded else { return worker.udp.tally(atGateway: true, of: "").drop(.overflow) }
    if let client = clients[path] { return client.received(datagram) }
    let snapshot = worker.state.snapshot
    guard snapshot.gateways.indices.contains(port.gateway), case .udp(let routes) = snapshot.gateways[port.gateway].role else {
      return worker.udp.tally(atGateway: true, of: "").drop(.noRoute)
    }
    let plan = TCPRouter.route(routes, address: [], random: &worker.random)
    let number = port.address.port ?? 0
    var backend: (host: String, port: UInt16) = ("", 0)
    if case .forward(let index, _) = plan { backend = (snapshot.clusters[index].host, snapshot.clusters[index].port) }
    // The flow that gives way to this one may read into the same buffer.
    let first = Array(datagram)
    let flow = UDPFlow(
      counted: worker.udp.tally(atGateway: true, of: backend.host),
      isDNS: number == OpenQuestions.port || backend.port == OpenQuestions.port, worker)
    let client = UDPClientEnd(of: flow, on: path, at: self, waitingIn: worker.overload.waitingDatagrams)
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
