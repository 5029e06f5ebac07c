import Cluster
import Glibc
import Networking
import NodeSetup
import Primitives

/// The start-up of a node that systemd runs. Nobody watches a boot, so such a node waits for what is missing, and retries.
///
/// systemd restarts a failed process at once and gives up after a few attempts, which suits only crashes. So a process that
/// fails to start leaves the reason in the file descriptor store, and the next process pauses if it finds a reason there.
///
/// The failed process could instead pause before it exits. But a `systemctl start` typed during that pause would report the old
/// failure, even if its cause had been mended. With the pause first, the command always reports an attempt that began after it.
public enum ServiceStart {
  public static let isUnderSystemd: Bool = getenv("NOTIFY_SOCKET") != nil

  /// Keeps the attempts far below `StartLimitBurst` of the package's unit.
  private static let retryPause: Duration = .seconds(5)
  /// One attempt waits this long for an address. The units that start after the node, such as Docker, wait with it.
  private static let addressWait: Duration = .seconds(30)
  private static let interval: Duration = .milliseconds(200)
  private static let failureLabel: String = "failed-start"
  /// An empty pipe takes this much without blocking, and systemd reads no longer messages than 4 KiB.
  private static let reasonBytesMax: Int = 2_048

  /// Sets the line that `systemctl status` and `mesh-node check` show.
  public static func show(_ text: String) {
    let line = text.split(separator: "\n").joined(separator: "; ")
    ServiceManager.notify("STATUS=\(String(decoding: line.utf8.prefix(reasonBytesMax), as: UTF8.self))")
  }

  /// Leaves the reason in systemd's file descriptor store, as the content of a pipe. That makes the next process pause.
  public static func noteFailure(_ reason: String) {
    var ends: [Int32] = [-1, -1]
    guard pipe(&ends) == 0 else { return }
    let bytes = Array(reason.utf8.prefix(reasonBytesMax))
    _ = write(ends[1], bytes, bytes.count)
    close(ends[1])
    ServiceManager.notify("FDSTORE=1", "FDNAME=\(failureLabel)", "FDPOLL=0", descriptor: ends[0])
    close(ends[0])
  }

  /// Pauses if the previous process failed to start. Returns false if this process is told to end meanwhile.
  public static func pauseAfterFailure(_ pending: NodeProcess.PendingSignals) async -> Bool {
    let labels = (getenv("LISTEN_FDNAMES").map { String(cString: $0) } ?? "").split(separator: ":").map(String.init)
    guard labels.contains(failureLabel), case let stored = ServiceManager.passedDescriptors(), let note = stored[failureLabel]
    else { return true }
    let reason = String(decoding: (try? readFile("/dev/fd/\(note)", bytesMax: reasonBytesMax)) ?? [], as: UTF8.self)
    // Callers would wait in the queues of the stored listeners for as long as the starts fail.
    for label in Set(labels) { ServiceManager.notify("FDSTOREREMOVE=1", "FDNAME=\(label)") }
    for descriptor in stored.values { close(descriptor) }
    unsetenv("LISTEN_PID")
    show("the node tries again every \(Int(retryPause.inSeconds)) s, and has failed with: \(reason)")
    return await wait(atMost: retryPause, pending) { false }
  }

  /// Waits until the host has the node's addresses. Returns false if the process is told to end meanwhile.
  static func awaitAddresses(of placement: inout NodePlacement, _ log: NodeLog, _ pending: NodeProcess.PendingSignals)
    async throws(StartFailure) -> Bool
  {
    guard let lack = placement.lack else { return true }
    log.warning(lack)
    show(lack)
    let goesOn = await wait(atMost: addressWait, pending) {
      placement.update()
      return placement.lack == nil
    }
    if goesOn, let lack = placement.lack { throw StartFailure(lack) }
    return goesOn
  }

  private static func wait(atMost limit: Duration, _ pending: NodeProcess.PendingSignals, until isOver: () -> Bool) async
    -> Bool
  {
    let end = ContinuousClock.now + limit
    while ContinuousClock.now < end, !isOver() {
      if pending().contains(where: NodeProcess.isEnd) { return false }
      try? await Task.sleep(for: interval)
    }
    return true
  }
}
