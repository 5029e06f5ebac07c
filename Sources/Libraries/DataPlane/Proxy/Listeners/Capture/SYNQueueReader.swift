import Networking

/// Takes the SYNs that wait on their way to a captured workload's outbound port.
final class SYNQueueReader: EventHandler, TimerHandler, TurnHandler {
  private let port: ListeningPort
  private let loop: EventLoop
  private var open: (queue: SYNQueue, registration: Registration)?
  private var timer = TimerToken.none
  private var readsAtTurnEnd: Bool = false
  private var pause = ProxyLimits.synQueuePauses.lowerBound

  /// Nil unless this worker is the one that reads the port's queue. IPv4's listener stands for both families.
  init?(of port: ListeningPort, on worker: Worker) {
    guard port.isCapturedOutbound, let number = port.address.port, Int(number) % worker.group.count == worker.group.ownIndex,
      port.isInContainer ? number == PrivateNetwork.Port.calls[0] : port.address.ip == .loopback
    else { return nil }
    self.port = port
    loop = worker.loop
    takeQueue()
  }

  /// Binds the queue, which the previous process still holds during a reload.
  private func takeQueue() {
    if let queue = try? SYNQueue(of: port.address) {
      if let registration = try? loop.register(queue.descriptor, self) {
        open = (queue, registration)
        return
      }
      queue.leave()
    }
    timer = loop.schedule(after: pause, self)
    pause = min(pause * 2, ProxyLimits.synQueuePauses.upperBound)
  }

  func ready(_ readiness: Readiness) { if !readsAtTurnEnd { read() } }

  func timerFired(_ token: TimerToken) {
    timer = .none
    takeQueue()
  }

  func turnEnded() {
    readsAtTurnEnd = false
    read()
  }

  private func read() {
    for _ in 0..<ProxyLimits.acceptsPerTurn {
      guard let syn = open?.queue.next() else { return }
      // Do not connect ahead during a reload: the new process may accept the socket, leaving an unused upstream connection.
      if DescriptorStore.shared.isFrozen { syn.decide(.accept) } else { port.hold(syn) }
    }
    // More SYNs may be waiting, and edge-triggered epoll will not report them again.
    readsAtTurnEnd = true
    loop.atEndOfTurn(self)
  }

  func close() {
    if timer != .none { loop.cancel(timer) }
    guard let (queue, registration) = open.take() else { return }
    loop.deregister(registration)
    queue.leave()
  }
}
