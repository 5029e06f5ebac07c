import Synchronization

/// Logs when receivers of spans and log records stop and resume accepting data, once for all proxy threads.
final class ReceiverLog: Sendable {
  private let log: NodeLog
  private let failing = Mutex<Set<String>>([])

  init(_ log: NodeLog) { self.log = log }

  /// - Parameter receiver: `host:port`
  func note(_ receiver: String, isFailing: Bool) {
    let isNews = failing.withLock { isFailing ? $0.insert(receiver).inserted : $0.remove(receiver) != nil }
    guard isNews else { return }
    if isFailing {
      log.warning("\(receiver) takes no telemetry; it is tried again, and the oldest is dropped when too much waits")
    } else {
      log.info("\(receiver) takes telemetry again")
    }
  }
}
