import Networking
import Primitives

/// What follows a 101 response, such as a WebSocket. Its bytes pass the relay of opaque connections, and its exchange stays open for
/// policies, metrics and the log.
final class UpgradedConnection: ClientConnection, TCPRelayObserver, MovableCall, TimerHandler {
  let caller: DownstreamConnectionInfo
  private let worker: Worker
  /// Nil once the request is recorded. A client's stream may end while the relay still delivers what it has brought.
  private var exchange: Exchange?
  private var client: (any TCPEnd)?
  private var server: (any TCPEnd)?
  private var relay: TCPRelay?
  private let began: Instant
  private var movedAt: Instant
  private var timer: TimerToken = .none

  init(of exchange: Exchange) {
    self.exchange = exchange
    caller = exchange.caller
    worker = exchange.worker
    began = exchange.info.began
    movedAt = exchange.now
  }

  /// Starts relaying. The worker retains the connection until both directions have ended.
  func open(between client: any TCPEnd, and server: any TCPEnd) {
    self.client = client
    self.server = server
    let relay = TCPRelay(client: client, server: server, worker: worker, observer: self)
    self.relay = relay
    do throws(SystemError) {
      for case let socket as SocketEnd in [client, server] { try socket.open() }
    } catch {
      return close()
    }
    client.resetOnCrash()
    server.resetOnCrash()
    if ownExchange != nil { timer = worker.loop.schedule(after: idleLimit, self) }
    relay.start(preamble: server.greeting)
  }

  /// The exchange, if the client has handed over its whole socket. Nil if the client is a stream of an HTTP/2 connection, which
  /// then looks after the exchange, and also nil once the request is recorded.
  private var ownExchange: Exchange? { client is SocketEnd ? exchange : nil }

  /// Lets go of the exchange. Returns what it has to record.
  func leaveExchange() -> (bytesFromClient: UInt64, bytesFromServer: UInt64, failure: UpstreamFailure?) {
    exchange = nil
    return (relay?.bytesFromClient ?? 0, relay?.bytesFromServer ?? 0, (server as? UpstreamTunnel)?.streamFailure)
  }

  func relayMoved(bytesFromServer: UInt64) {
    movedAt = worker.loop.now
    exchange?.client?.touch()
  }

  func relayEnded(_ ending: TCPRelay.Ending) { finish() }

  private func finish() {
    timer.cancel(on: worker.loop)
    exchange?.endTunnel()
    relay = nil
    worker.remove(self)
  }

  // MARK: Time

  private var idleLimit: Duration { exchange?.manager.streamIdleTimeout ?? worker.state.options.stalledTimeout }

  /// Sets the timer again, and then does one of three things:
  /// - If bytes have moved within `idleLimit`, nothing.
  /// - Otherwise, if a stream idle timeout is set or the client has stopped reading, it ends the request.
  /// - Otherwise the connection is merely quiet. It stays open, and keep-alive probes find out whether the client is still
  ///   there.
  func timerFired(_ token: TimerToken) {
    guard token == timer, let exchange else { return }
    let timeLeft = movedAt + idleLimit - worker.loop.now
    timer = worker.loop.schedule(after: timeLeft > .zero ? timeLeft : idleLimit, self)
    guard timeLeft <= .zero else { return }
    if exchange.manager.streamIdleTimeout != nil || relay?.waitsForClient == true { return exchange.streamIdle() }
    client?.startKeepAlive()
  }

  // MARK: A silent node

  var hasOtherEndpoint: Bool { exchange?.hasOtherEndpoint == true }
  func upstreamIsLate(_ silence: Silence) {}

  // MARK: A connection of the worker

  func process() {}
  func adopt(_ state: ServingState) { ownExchange?.adoptIfIdle(state) }
  func drain() {}

  func close() {
    guard let relay else { return }
    relay.stop(abortively: true)
    finish()
  }

  var requestsUnderWay: Int { ownExchange == nil ? 0 : 1 }
  func exchanges(where isWanted: (Exchange) -> Bool) -> [Exchange] { ownExchange.map { isWanted($0) ? [$0] : [] } ?? [] }

  var countedSource: IPAddress? { caller.port.isMeshInbound ? nil : caller.address.ip }

  func report(to census: inout Census) {
    let sockets: Int = [client, server].count { $0 is SocketEnd }
    var holding = Holding(
      holder: exchange?.holder ?? .waitingClients, use: .call, standstill: census.now - movedAt, age: census.now - began,
      files: sockets
    ) { [self] in
      exchange?.noteShedding()
      (client as? TunnelEnd)?.drop()
      close()
    }
    relay?.add(to: &holding, in: census)
    census.add(holding, of: caller)
  }
}
