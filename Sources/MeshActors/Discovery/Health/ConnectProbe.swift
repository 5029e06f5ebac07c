import Networking

/// A health probe that checks whether a port accepts TCP connections.
final class ConnectProbe: EventHandler {
  private let loop: EventLoop
  private let socket: Socket
  private var registration: Registration?
  private var timer: TimerToken?
  private var continuation: CheckedContinuation<HealthVerdict, Never>?

  private init(loop: EventLoop, socket: consuming Socket, _ continuation: CheckedContinuation<HealthVerdict, Never>) {
    self.loop = loop
    self.socket = socket
    self.continuation = continuation
  }

  static func probe(_ address: SocketAddress, within limit: Duration, on loop: EventLoop) async -> HealthVerdict {
    await withCheckedContinuation { continuation in
      loop.post {
        do throws(SystemError) {
          ConnectProbe(loop: loop, socket: try Socket.connect(to: address), continuation).start(limit)
        } catch { continuation.resume(returning: .unhealthy(error.description)) }
      }
    }
  }

  private func start(_ limit: Duration) {
    // The closure keeps the probe alive until it has settled.
    timer = loop.schedule(after: limit) { self.settle(.unhealthy("no answer within \(limit)")) }
    do throws(SystemError) { registration = try loop.register(socket.descriptor, self) } catch {
      settle(.unhealthy(error.description))
    }
  }

  func ready(_ readiness: Readiness) {
    guard readiness.contains(.writable) || readiness.contains(.error) else { return }
    let code = socket.pendingError
    settle(code == 0 ? .healthy : .unhealthy(SystemError.text(code)))
  }

  private func settle(_ verdict: HealthVerdict) {
    guard let continuation else { return }
    self.continuation = nil
    if let timer { loop.cancel(timer) }
    timer = nil
    if let registration { loop.deregister(registration) }
    registration = nil
    continuation.resume(returning: verdict)
  }
}
