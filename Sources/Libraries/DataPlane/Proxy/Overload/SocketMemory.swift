import Glibc
import Primitives

/// The bytes that the kernel holds for the sockets of this process.
///
/// No file of the kernel has that sum: control groups and networks count other programs, too. So each socket is asked, but only
/// when the sum of the whole host is large enough to matter.
struct SocketMemory: Sendable {
  /// `SO_MEMINFO`, and the places of received bytes, reserved bytes and queued bytes in its answer.
  private static let memoryOption: Int32 = 55
  private static let countedPlaces: [Int] = [0, 4, 5]
  /// Asking all sockets may take one part in so many of a worker's time.
  private static let timeShare: Int = 50

  private var bytes: Int = 0
  private var knownUntil: Instant = .zero

  /// May return more than there is, but then less than `room`.
  mutating func bytes(within room: Int, clock: () -> Instant) -> Int {
    let ofHost = KernelText.read("/proc/self/net/sockstat") { $0.number(after: " mem ", inLine: "TCP:") ?? 0 }
    guard ofHost * MemoryGauge.pageBytes >= room else { return ofHost * MemoryGauge.pageBytes }
    let start = clock()
    guard start >= knownUntil else { return bytes }
    bytes = Self.ofAllSockets()
    // On a busy host most of that time was spent waiting, and an old sum would keep the node refusing calls.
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
