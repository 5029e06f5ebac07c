import Networking
import Primitives

/// Frees the per-request memory of idle HTTP/1 connections, which is three quarters of their footprint.
///
/// Connections are looked at from time to time rather than after each request, so a busy one pays nothing.
final class IdleSweep: TimerHandler {
  private let loop: EventLoop
  /// Connections that have had a request since they last gave their memory back.
  private var watched: [HTTP1Downstream] = []
  private var acceptedSinceSweep = 0
  private var lastSweep = Instant.zero
  private var isScheduled = false

  init(on loop: EventLoop) { self.loop = loop }

  func watch(_ connection: HTTP1Downstream) {
    connection.sweepSlot = watched.count
    watched.append(connection)
    schedule()
  }

  func forget(_ connection: HTTP1Downstream) {
    guard let slot = connection.sweepSlot else { return }
    watched.swapAt(slot, watched.count - 1)
    watched[slot].sweepSlot = slot
    watched.removeLast().sweepSlot = nil
  }

  /// A burst of new connections reuses the memory of earlier ones, without waiting for the timer.
  func connectionAccepted() {
    acceptedSinceSweep += 1
    if acceptedSinceSweep >= max(ProxyLimits.acceptsPerIdleSweep, watched.count / 4) { sweep() }
  }

  func timerFired(_ token: TimerToken) {
    isScheduled = false
    sweep()
    schedule()
  }

  private func schedule() {
    guard !isScheduled, !watched.isEmpty else { return }
    isScheduled = true
    _ = loop.schedule(after: ProxyLimits.idleSweepInterval, self)
  }

  private func sweep() {
    for slot in watched.indices.reversed() where watched[slot].shrink(ifIdleSince: lastSweep) { forget(watched[slot]) }
    lastSweep = loop.now
    acceptedSinceSweep = 0
  }
}
