import HTTPCodec
import Networking

/// Bytes to be sent, in order.
struct OutputBuffer {
  var bytes: [UInt8] = []
  private var sent = 0
  /// The socket did not take all of the last write.
  private var isBlocked = false

  var pending: Int { bytes.count - sent }
  var isEmpty: Bool { sent == bytes.count }

  /// Appends part of an HTTP/1 message body, as a chunk if `chunked` is set (RFC 9112 7.1).
  ///
  /// Copying a long part costs more than writing it. So on a plaintext socket that is not blocked, a long part is written at
  /// once, together with the pending bytes, and only what the socket does not take is copied. A write error is not reported
  /// here; the next `flush` finds it.
  ///
  /// - Returns: whether any byte was written to the socket.
  @discardableResult
  mutating func appendBody(_ body: UnsafeBufferPointer<UInt8>, chunked: Bool, to stream: borrowing ByteStream) -> Bool {
    guard body.count >= ProxyLimits.writeThroughBytes, !isBlocked, !stream.isTLS else {
      if chunked { ChunkedEncoder.write(body.span, into: &bytes) } else { bytes.append(body.span) }
      return false
    }
    if chunked { ChunkedEncoder.writeSize(body.count, into: &bytes) }
    let written = bytes.withUnsafeBytes {
      stream.writePlain(UnsafeRawBufferPointer(rebasing: $0[sent...]), UnsafeRawBufferPointer(body))
    }
    // `written` counts the pending bytes first, and then those of `body`.
    let rest = UnsafeBufferPointer(rebasing: body[max(0, written - pending)...])
    if written >= pending { removeAll() } else { sent += written }
    isBlocked = !rest.isEmpty
    bytes.append(contentsOf: rest)
    if chunked { bytes.append(contentsOf: "\r\n".utf8) }
    return written > 0
  }

  /// Makes room for a long body and its framing at once. Growing step by step would copy it twice.
  mutating func expect(_ count: Int) { if count > ProxyLimits.outputKeptBytes { bytes.reserveCapacity(count + count / 4) } }

  mutating func removeAll() {
    sent = 0
    isBlocked = false
    if bytes.capacity > ProxyLimits.outputKeptBytes { bytes = [] } else { bytes.removeAll(keepingCapacity: true) }
  }

  /// Frees the buffer if it has grown beyond the size of a head. Nothing may be pending.
  mutating func rest() {
    assert(isEmpty, "a buffer rests only when all its bytes are sent")
    if bytes.capacity > ProxyLimits.idleOutputBytes { bytes = [] }
  }

  /// Takes out the pending bytes: the caller writes them from now on.
  mutating func takeAll() -> [UInt8] {
    defer { removeAll() }
    return Array(bytes[sent...])
  }

  /// Writes what it can. `.bytes` when all is out, `.wouldBlock` when some is left, else the failure.
  mutating func flush(to stream: borrowing ByteStream, isLast: Bool = false) -> IOResult {
    if bytes.isEmpty { return .bytes(0) }
    while sent < bytes.count {
      let result = bytes.withUnsafeBytes { raw in
        let rest = UnsafeRawBufferPointer(rebasing: raw[sent...])
        return isLast ? stream.writeLast(rest) : stream.write(rest)
      }
      guard case .bytes(let count) = result else {
        // Compacting any earlier would move a long body again for each part that is sent.
        if sent > ProxyLimits.outputHighWater, sent >= pending { compact() }
        isBlocked = true
        return result
      }
      sent = min(bytes.count, sent + count)
    }
    removeAll()
    return .bytes(0)
  }

  private mutating func compact() {
    bytes.removeFirst(sent)
    sent = 0
  }
}
