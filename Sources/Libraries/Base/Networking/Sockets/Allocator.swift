import CLinux
import Glibc

/// The C library's allocator, set for a process whose heap has short peaks (a configuration is compiled) and long quiet times.
///
/// Left alone, it keeps an arena for each thread, eight for each core, and what a peak leaves free in them stays resident
/// (mallopt(3), malloc_trim(3)).
public enum Allocator {
  /// Call before there are threads. Workers hardly allocate while they serve, so they need no arena each.
  public static func limitArenas(workers: Int) { _ = mallopt(M_ARENA_MAX, Int32(clamping: workers + 1)) }

  /// An empty array with room for bytes that are written at once. For a long array, page faults would take more time than the
  /// writing, so the kernel is asked for huge pages (madvise(2)).
  public static func room(of bytes: Int) -> [UInt8] {
    var room: [UInt8] = []
    room.reserveCapacity(bytes)
    guard bytes >= SocketLimits.hugeRoomBytesMin else { return room }
    room.withUnsafeMutableBufferPointer { buffer in
      let page = UInt(getpagesize())
      guard let start = UnsafeMutableRawPointer(bitPattern: (UInt(bitPattern: buffer.baseAddress) + page - 1) / page * page)
      else { return }
      // Without them it is slower, not wrong.
      _ = madvise(start, bytes - Int(page), MADV_HUGEPAGE)
    }
    return room
  }

  /// Gives free pages back to the system when they are worth it; the bytes that were free before.
  @discardableResult
  public static func returnFreePages(keeping bytes: Int = SocketLimits.freeHeapBytesKept) -> Int {
    let free = mallinfo2().fordblks
    if free >= bytes { malloc_trim(0) }
    return Int(clamping: free)
  }
}
