import Networking
import Primitives
import Traffic

/// The sockets at which the DNS queries of one captured workload arrive. Confined to its worker.
final class NameServer: EventHandler, TimerHandler {
  private let worker: Worker
  private let responder: NameResponder
  private let datagrams: DatagramSocket
  private var registration: Registration?
  /// The TCP listener, used only in private networks. On the host, DNS over TCP is captured like other connections.
  private var acceptor: Acceptor?
  private var buffer = [UInt8](repeating: 0, count: 4096)
  private var isYielding = false
  /// The conntrack table of a container's network, opened at its first query.
  private var conntrack: ConntrackTable?

  init(for key: String, at address: SocketAddress, _ worker: Worker) throws(SystemError) {
    self.worker = worker
    responder = NameResponder(for: key, worker)
    datagrams = try DatagramSocket(boundTo: address)
    if address.isInPrivateNetwork, let ip = address.ip,
      let family = PrivateNetwork.Port.names.firstIndex(where: { $0 == address.port })
    {
      let box = Acceptor.Box(try Listener(on: .ip(ip, port: PrivateNetwork.Port.longNames[family])))
      acceptor = Acceptor(box, loop: worker.loop) { socket, peer in
        let isContainer = PrivateNetworks.at(ip)?.container != nil
        let server = isContainer ? socket.originalDestination(of: peer) ?? socket.localAddress : nil
        NameConnection(socket, to: server, for: key, worker).open()
      }
    }
    registration = try worker.loop.register(datagrams.descriptor, self)
    try acceptor?.start()
  }

  func close() {
    if let registration = registration.take() { worker.loop.deregister(registration) }
    acceptor?.stop()
  }

  func ready(_ readiness: Readiness) {
    guard registration != nil, !isYielding else { return }
    for _ in 0..<ProxyLimits.nameQueriesPerTurn {
      guard case .datagram(let count, let sender, _) = buffer.withUnsafeMutableBytes({ datagrams.receive(into: $0) })
      else { return }
      let message = Array(buffer[..<count])
      guard DNSQuestion.isRequest(message) else { continue }
      responder.answer(message, isDatagram: true, server: { server(askedBy: sender) }) { [weak self] reply, _ in
        reply.withUnsafeBytes { _ = self?.datagrams.send($0, to: sender) }
      }
    }
    // More queries may be waiting, and edge-triggered epoll will not report them again.
    isYielding = true
    _ = worker.loop.schedule(after: .zero, self)
  }

  /// The name server to which the application sent its query before it was redirected here, as conntrack remembers it.
  private func server(askedBy sender: SocketAddress) -> SocketAddress? {
    if let network = datagrams.address.ip.flatMap(PrivateNetworks.at) {
      conntrack = conntrack ?? network.makeConntrackTable()
      let redirectedTo: IPAddress = sender.ip?.isV6 == true ? .v6(high: 0, low: 1) : .loopback
      return conntrack?.originalDestination(ofDatagramFrom: sender, to: .ip(redirectedTo, port: datagrams.address.port ?? 0))
    }
    let original = worker.dns.forwarder.conntrack.originalDestination(ofDatagramFrom: sender, to: datagrams.address)
    return original?.port == NameForwarder.port ? original : nil
  }

  func timerFired(_ token: TimerToken) {
    isYielding = false
    ready(.readable)
  }
}

/// A DNS-over-TCP connection with length-prefixed queries (RFC 1035, 4.2.2), which some clients pipeline.
final class NameConnection: EventHandler, TimerHandler {
  private let socket: Socket
  private let responder: NameResponder
  private let worker: Worker
  var workload: String { responder.workload }
  private var loop: EventLoop { worker.loop }
  private var registration: Registration?
  private var timer = TimerToken.none
  private var input: [UInt8] = []
  private var output: [UInt8] = []
  /// The name server that the application has connected to.
  private let server: SocketAddress?
  private var unanswered = 0
  private var isInputEnded = false

  init(_ socket: consuming Socket, to server: SocketAddress? = nil, for workload: String, _ worker: Worker) {
    self.server = server
    self.socket = socket
    self.worker = worker
    responder = NameResponder(for: workload, worker)
  }

  func open() {
    guard worker.dns.admitsConnection(of: workload) else { return }
    registration = try? loop.register(socket.descriptor, self)
    guard registration != nil else { return }
    worker.dns.add(self)
    restartTimer()
    ready(.readable)
  }

  private func restartTimer() {
    if timer != .none { loop.cancel(timer) }
    timer = loop.schedule(after: ProxyLimits.nameConnectionIdle, self)
  }

  func timerFired(_ token: TimerToken) { if token == timer { close() } }

  func ready(_ readiness: Readiness) {
    flush()
    var chunk = [UInt8](repeating: 0, count: 4096)
    while registration != nil, !isInputEnded {
      switch chunk.withUnsafeMutableBytes({ socket.read(into: $0) }) {
      case .bytes(let count):
        input += chunk[..<count]
        answerAll()
      case .wouldBlock: return
      case .endOfStream:
        isInputEnded = true
        flush()
      case .failed: return close()
      }
    }
  }

  private func answerAll() {
    while let message = input.takeMessage() {
      guard DNSQuestion.isRequest(message) else { continue }
      unanswered += 1
      responder.answer(message, isDatagram: false, server: { server }) { [weak self] reply, isLast in
        guard let self, registration != nil else { return }
        restartTimer()
        if isLast { unanswered -= 1 }
        if !reply.isEmpty { output += reply.behindLength }
        flush()
        // Close a client that keeps sending queries without reading the responses.
        if output.count > ProxyLimits.nameOutputMax { close() }
      }
    }
  }

  private func flush() {
    while registration != nil, !output.isEmpty {
      guard case .bytes(let count) = output.withUnsafeBytes({ socket.write($0) }) else { return }
      output.removeFirst(count)
    }
    if isInputEnded, unanswered == 0 { close() }
  }

  func close() {
    guard let registration else { return }
    loop.deregister(registration)
    self.registration = nil
    loop.cancel(timer)
    worker.dns.remove(self)
  }
}
