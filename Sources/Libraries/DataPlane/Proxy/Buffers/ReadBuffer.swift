import Glibc
import Networking

/// Bytes received and not yet used: one block of memory, filled at its end and used from its start.
///
/// Owned by one connection on one worker's thread; `bytes` must not be kept beyond the next call that changes the buffer.
final class ReadBuffer {
  private var memory: UnsafeMutableRawPointer
  private(set) var capacity: Int
  private(set) var start = 0
  private(set) var end = 0

  init(capacity: Int) {
    self.capacity = capacity
    memory = UnsafeMutableRawPointer.allocate(byteCount: capacity, alignment: 16)
  }

  deinit { memory.deallocate() }

  var count: Int { end - start }
  var isEmpty: Bool { start == end }

  /// All unused bytes.
  var bytes: UnsafeBufferPointer<UInt8> {
    UnsafeBufferPointer(start: (memory + start).assumingMemoryBound(to: UInt8.self), count: end - start)
  }

  /// Whether the last read drained the socket. If so, edge-triggered epoll(7) reports new data without a failed read first.
  func hasDrained(_ stream: borrowing ByteStream) -> Bool { stream.tls?.hasDrainedSocket ?? (end < capacity) }

  func consume(_ count: Int) {
    start = min(end, start + max(0, count))
    if start == end {
      start = 0
      end = 0
    }
  }

  func removeAll() {
    start = 0
    end = 0
  }

  /// Makes room at the end: moves the bytes to the front, then grows up to `ProxyLimits.readBufferBytesMax`.
  func makeRoom() -> Bool {
    if end < capacity { return true }
    if start > 0 {
      memmove(memory, memory + start, count)
      end -= start
      start = 0
      return true
    }
    guard capacity < ProxyLimits.readBufferBytesMax else { return false }
    grow()
    return true
  }

  /// Like `makeRoom()`, but can grow beyond the usual maximum to fit a long head.
  func makeRoom(forHeadOf bytes: Int) { if !makeRoom(), capacity <= bytes { grow() } }

  private func grow() {
    let larger = UnsafeMutableRawPointer.allocate(byteCount: capacity * 2, alignment: 16)
    memcpy(larger, memory, end)
    memory.deallocate()
    memory = larger
    capacity *= 2
  }

  /// Puts bytes at the end, as far as they fit.
  func append(_ bytes: [UInt8]) {
    var rest = bytes[...]
    while !rest.isEmpty, makeRoom() {
      let part = rest.prefix(capacity - end)
      part.withUnsafeBytes { UnsafeMutableRawBufferPointer(start: memory + end, count: part.count).copyMemory(from: $0) }
      end += part.count
      rest = rest.dropFirst(part.count)
    }
  }

  /// Reads once. Also returns `wouldBlock` if the buffer is full and cannot grow.
  func fill(from stream: borrowing ByteStream) -> IOResult {
    guard makeRoom() else { return .wouldBlock }
    let result = stream.read(into: UnsafeMutableRawBufferPointer(start: memory + end, count: capacity - end))
    if case .bytes(let count) = result { end += min(count, capacity - end) }
    return result
  }
}

/// Read buffers that no connection uses: an idle connection holds none.
struct ReadBufferPool {
  private let bytes: Int
  private let kept: Int
  private var free: [ReadBuffer] = []

  init(bytes: Int, kept: Int) {
    self.bytes = bytes
    self.kept = kept
  }

  mutating func take() -> ReadBuffer { free.popLast() ?? ReadBuffer(capacity: bytes) }

  mutating func give(_ buffer: consuming ReadBuffer) {
    guard buffer.capacity == bytes, free.count < kept else { return }
    buffer.removeAll()
    free.append(buffer)
  }
}
