import Glibc
import Primitives

/// Measures the kernel memory that the sockets of this process use.
///
/// The kernel reports no such sum: the totals of a cgroup or a network namespace include other programs. So each socket is
/// queried separately. That is expensive, and is done only when the total of the whole host is large enough to matter.
struct SocketMemory: Sendable {
  /// `SO_MEMINFO`, and the indices of the received, reserved and queued bytes in its result.
  private static let memoryOption: Int32 = 55
  private static let countedPlaces: [Int] = [0, 4, 5]
  /// Scanning all sockets may use at most one part in this many of a worker thread's time.
  private static let timeShare: Int = 50

  private var bytes: Int = 0
  private var knownUntil: Instant = .zero

  /// The sockets' kernel memory. A cheaper overestimate is returned as long as it is below `room`.
  mutating func bytes(within room: Int, clock: () -> Instant) -> Int {
    let ofHost = KernelText.read("/proc/self/net/sockstat") { $0.number(after: " mem ", inLine: "TCP:") ?? 0 }
    guard ofHost * MemoryGauge.pageBytes >= room else { return ofHost * MemoryGauge.pageBytes }
    let start = clock()
    guard start >= knownUntil else { return bytes }
    bytes = Self.ofAllSockets()
    // Cap the cache lifetime: on a busy host the scan's duration is inflated, and a stale total would keep rejecting requests.
    knownUntil = start + min((clock() - start) * Self.timeShare, OverloadLimits.interval)
    return bytes
  }

  private static func ofAllSockets() -> Int {
    let descriptors = KernelText.read("/proc/self/status") { $0.number(after: "FDSize:\t") ?? 0 }
    var values = [UInt32](repeating: 0, count: 9)
    return (0..<Int32(clamping: descriptors)).reduce(0) { sum, descriptor in
      var length = socklen_t(values.count * MemoryLayout<UInt32>.size)
      guard getsockopt(descriptor, SOL_SOCKET, memoryOption, &values, &length) == 0 else { return sum }
      return countedPlaces.reduce(sum) { $0 + Int(values[$1]) }
    }
  }
}
