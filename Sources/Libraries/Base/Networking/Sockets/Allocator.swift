import CLinux
import Glibc

/// Tunes the C library's allocator for a process whose heap has short peaks, while a configuration is compiled, and long quiet
/// periods.
///
/// By default the allocator creates an arena for each thread, up to eight per core. Memory that is freed in those arenas after
/// a peak stays resident (mallopt(3), malloc_trim(3)).
public enum Allocator {
  /// Call before there are threads. Workers hardly allocate while they serve, so they need no arena each.
  public static func limitArenas(workers: Int) { _ = mallopt(M_ARENA_MAX, Int32(clamping: workers + 1)) }

  /// Returns an empty array with capacity for `bytes` that are about to be written. Large arrays request huge pages (madvise(2)),
  /// because page faults would cost more than the writing.
  public static func room(of bytes: Int) -> [UInt8] {
    var room: [UInt8] = []
    room.reserveCapacity(bytes)
    guard bytes >= SocketLimits.hugeRoomBytesMin else { return room }
    room.withUnsafeMutableBufferPointer { buffer in
      let page = UInt(getpagesize())
      guard let start = UnsafeMutableRawPointer(bitPattern: (UInt(bitPattern: buffer.baseAddress) + page - 1) / page * page)
      else { return }
      // Ignore failure, because huge pages are only an optimisation.
      _ = madvise(start, bytes - Int(page), MADV_HUGEPAGE)
    }
    return room
  }

  /// Returns free heap pages to the system if there are enough. The result is the number of bytes that were free.
  @discardableResult
  public static func returnFreePages(keeping bytes: Int = SocketLimits.freeHeapBytesKept) -> Int {
    let free = mallinfo2().fordblks
    if free >= bytes { malloc_trim(0) }
    return Int(clamping: free)
  }
}
