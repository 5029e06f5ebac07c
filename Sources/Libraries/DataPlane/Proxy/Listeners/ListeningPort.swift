import Glibc
import Networking
import Primitives
import SnapshotModel
import Traffic

/// One listener on one worker, with a socket if that worker accepts. Its connections refer to it to learn their purpose.
final class ListeningPort: EventHandler, TimerHandler, TurnHandler {
  /// The kinds of long work that a port's clients cause. Handshakes that have begun do not wait behind new ones.
  enum Work: Int { case newHandshakes, begunHandshakes, uploads, refusedUploads }

  let listener: ProxyListener
  let isGateway: Bool
  /// Its socket is that of a `UDPListener`.
  let isUDP: Bool
  let isMeshInbound: Bool
  /// Whether a Sidecar resource defines this listener.
  let isOwn: Bool
  let isCapturedInbound: Bool
  /// For captured inbound connections: the socket lies in the network of one container.
  let isInContainer: Bool
  /// The address that identifies the caller's container network, if any. Its egress traffic leaves from that network.
  var network: IPAddress? { isInContainer ? listener.address.ip : nil }
  /// Where it really listens.
  let address: SocketAddress
  /// The socket is bound to the wildcard address, so each connection's local address must be queried.
  let isOnAnyAddress: Bool
  private(set) var isDraining = false
  /// Index of the local workload it serves, for outbound and gateway ports; −1 while the state names none.
  private(set) var localWorkload = -1
  /// Index into the snapshot's gateways; −1 when this is no gateway port or the gateway is gone.
  private(set) var gateway = -1
  /// The Sidecar's listener of this port; nil for other ports, and while the state has none.
  private(set) var own: WorkloadListener?

  /// Whether every client of this port acts with the identity of the port's workload.
  var lendsIdentity: Bool {
    switch listener.kind {
    case .outbound, .forward, .captured, .names: true
    case .gateway, .udpGateway, .meshInbound, .capturedInbound: false
    case .sidecar: own?.table != nil
    }
  }
  /// The OS users who may connect; nil if the user is not checked.
  private(set) var users: Set<uid_t>?
  /// Whether this is a captured workload's outbound port, which only that workload can reach.
  var isCapturedOutbound: Bool { if case .captured = listener.kind { true } else { false } }
  /// Whether connections are assumed to be plaintext HTTP before any byte has arrived.
  private(set) var isPlainHTTP = false
  /// Whether a PeerAuthentication requires mesh mTLS, which no client can provide on this port.
  private(set) var demandsMutualTLS = false

  /// The TCP keepalive of a gateway listener that sets socket options.
  private(set) var keepAlive: TCPKeepAlive?

  private let worker: Worker
  private let balance: ConnectionBalancer
  private var socket: Listener?
  private var registration: Registration?
  private var pause = TimerToken.none
  private var acceptsAtTurnEnd: Bool = false

  init(
    _ socket: consuming Listener?, at address: SocketAddress, for listener: ProxyListener, balance: ConnectionBalancer,
    worker: Worker
  ) {
    self.balance = balance
    self.address = address
    isOnAnyAddress = address.ip == .any || address.ip == .v6(high: 0, low: 0)
    self.socket = consume socket
    self.listener = listener
    isGateway = listener.gatewayPlace != nil
    isUDP = listener.isUDP
    isCapturedInbound = listener.kind == .capturedInbound
    isInContainer = listener.address.isInPrivateNetwork
    isMeshInbound = listener.kind == .meshInbound
    if case .sidecar = listener.kind { isOwn = true } else { isOwn = false }
    self.worker = worker
  }

  func open() throws(SystemError) {
    guard let descriptor = socket?.descriptor else { return }
    if isCapturedInbound, !isInContainer { try socket?.makeTransparent() }
    registration = try worker.loop.register(descriptor, self)
    acceptAll()
  }

  /// Finds what the state says about this port.
  func resolve(in state: ServingState) {
    localWorkload = -1
    gateway = -1
    own = nil
    isPlainHTTP = false
    demandsMutualTLS = false
    defer { users = lendsIdentity ? state.portUsers?.users(at: listener.kind) : nil }
    switch listener.kind {
    case .outbound(let key):
      localWorkload = state.localWorkload(key: key) ?? -1
      isPlainHTTP = true
    case .forward(let key, _, _), .captured(let key), .names(let key): localWorkload = state.localWorkload(key: key) ?? -1
    case .sidecar(let key, let bind, let port):
      localWorkload = state.localWorkload(key: key) ?? -1
      guard localWorkload >= 0 else { return }
      own = state.snapshot.localWorkloads[localWorkload].listeners.first { $0.bind == bind && $0.port == port }
      if let own, case .inbound = own.role {
        demandsMutualTLS = state.policies[localWorkload]?.demandsMutualTLS(onPort: own.port) ?? false
      }
      isPlainHTTP = own?.isPlainHTTP == true && !demandsMutualTLS
    case .gateway(let port, let bind), .udpGateway(let port, let bind):
      let place = GatewayBinding(port: port, bind: bind, isUDP: isUDP)
      guard let index = state.snapshot.gateways.firstIndex(where: { $0.place == place }) else { return }
      gateway = index
      localWorkload = state.snapshot.gateways[index].localWorkload
      keepAlive = state.tls.gateways[place]?.keepAlive
      isPlainHTTP = state.tls.gateways[place]?.isPlainHTTP ?? false
    case .meshInbound, .capturedInbound: break
    }
  }

  func ready(_ readiness: Readiness) { acceptAll() }

  func timerFired(_ token: TimerToken) {
    guard token == pause else { return }
    pause = .none
    acceptAll()
  }

  func turnEnded() {
    acceptsAtTurnEnd = false
    acceptAll()
  }

  /// The lane for `EventLoop.mayStep`. Objects are aligned, so the sum is unique.
  func lane(for work: Work) -> Int { Int(bitPattern: ObjectIdentifier(self)) + work.rawValue }

  private func acceptAll() {
    guard pause == .none, !acceptsAtTurnEnd else { return }
    for _ in 0..<ProxyLimits.acceptsPerTurn {
      guard socket != nil else { return }
      let acceptance = acceptance
      guard acceptance != .wait else {
        pause = worker.loop.schedule(after: OverloadLimits.acceptRetry, self)
        return
      }
      guard acceptOne(isRefused: acceptance == .refuse) else { return }
    }
    // More connections may be waiting, and edge-triggered epoll will not report them again.
    acceptsAtTurnEnd = true
    worker.loop.atEndOfTurn(self)
  }

  private var acceptance: LoadShedder.Acceptance { worker.shared.overload.isShort ? worker.shedder.acceptance() : .accept }

  /// False when no connection waits, or accepting has to pause.
  private func acceptOne(isRefused: Bool) -> Bool {
    guard let result = socket?.accept() else { return false }
    switch consume result {
    case .accepted(let client, let peer):
      if isRefused || (worker.shared.overload.isShort && worker.shedder.refuses(source: peer.ip)) {
        worker.counters.connectionsRefused += 1
        return true
      }
      if !worker.shared.overload.files.admits(client.descriptor) { worker.shedder.noteShortage(of: .files) }
      serve(client, from: peer)
      return true
    case .wouldBlock: return false
    case .exhausted:
      worker.counters.acceptsExhausted += 1
      pause = worker.loop.schedule(after: ProxyLimits.acceptPause, self)
      return false
    case .failed: return false
    }
  }

  /// Serves a connection here, or on the worker that has the fewest of this listener.
  private func serve(_ client: consuming Socket, from peer: SocketAddress) {
    let chosen = balance.choose(for: worker.group.ownIndex)
    guard chosen != worker.group.ownIndex, !worker.connections.isDraining, let other = worker.group.member(chosen) else {
      return worker.accepted(client, from: peer, on: self)
    }
    // Count the connection immediately, so that the next balancing decision sees it.
    balance.began(on: chosen)
    let descriptor = client.release()
    let listener = listener
    let balance = balance
    let home = LoopBound((port: self, worker: worker), on: worker.loop)
    other.loop.post {
      balance.ended(on: chosen)
      let client = Socket(adopting: descriptor)
      if let port = other.value.listeners[listener] { return other.value.accepted(client, from: peer, on: port) }
      // The chosen worker does not have this port open, so return the connection to the worker that accepted it.
      let descriptor = client.release()
      home.loop.post { home.value.worker.accepted(Socket(adopting: descriptor), from: peer, on: home.value.port) }
    }
  }

  /// Chooses the worker for a captured connection whose SYN has not been accepted yet.
  func hold(_ syn: SYNQueue.SYN) {
    let chosen = balance.choose(for: worker.group.ownIndex)
    guard chosen != worker.group.ownIndex, let other = worker.group.member(chosen) else {
      return CapturedOutbound(worker: worker).hold(syn, on: self)
    }
    balance.began(on: chosen)
    other.loop.post { [listener, balance] in
      balance.ended(on: chosen)
      guard let port = other.value.listeners[listener] else { return syn.decide(.accept) }
      CapturedOutbound(worker: other.value).hold(syn, on: port)
    }
  }

  func began() { balance.began(on: worker.group.ownIndex) }
  func ended() { balance.ended(on: worker.group.ownIndex) }

  /// Accepts the connections in the kernel's queue, then stops listening; connections end after their request.
  func drain() {
    guard !isDraining else { return }
    while acceptOne(isRefused: acceptance != .accept) {}
    isDraining = true
    pause.cancel(on: worker.loop)
    if let registration = registration.take() { worker.loop.deregister(registration) }
    socket = nil
  }
}
