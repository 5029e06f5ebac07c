import COpenSSL
import Glibc

/// The socket below a TLS session, as a BIO (bio(7)). OpenSSL's own makes a system call for each record that it writes, and does not
/// tell whether a read has emptied the socket.
struct TLSSocket {
  private let descriptor: Int32
  /// The last read got less than it asked for.
  var isDrained: Bool = false
  private var hasEnded: Bool = false
  private var isGathering: Bool = false
  private var gathered: [UInt8] = []
  /// The bytes at the end of `gathered` that the kernel has not taken.
  private(set) var unsent: Int = 0

  init(_ descriptor: Int32) { self.descriptor = descriptor }

  /// Holds back all records until `flush`.
  mutating func gather(about bytes: Int) {
    isGathering = true
    gathered.reserveCapacity(bytes + bytes / 256)
  }

  /// Writes the gathered records with one system call.
  mutating func flush() -> IOResult {
    isGathering = false
    let result = gathered.withUnsafeBytes { Socket.write(descriptor, UnsafeRawBufferPointer(rebasing: $0.suffix(unsent))) }
    if case .bytes(let count) = result { unsent -= count }
    if unsent == 0 { gathered = [] }
    return result
  }

  @inline(never) private mutating func send(_ bytes: UnsafeRawBufferPointer) -> IOResult {
    // An alert must not overtake the gathered records.
    guard isGathering else { return unsent == 0 ? Socket.write(descriptor, bytes) : .wouldBlock }
    gathered.append(contentsOf: bytes)
    unsent += bytes.count
    return .bytes(bytes.count)
  }

  @inline(never) private mutating func receive(into room: UnsafeMutableRawBufferPointer) -> IOResult {
    let result = Socket.receive(descriptor, into: room)
    if case .bytes(let count) = result { isDrained = count < room.count }
    hasEnded = result == .endOfStream
    return result
  }

  // MARK: OpenSSL's side

  /// The type of a BIO whose data points to a `TLSSocket`.
  nonisolated(unsafe) static let method: OpaquePointer? = {
    let method = BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "mesh-node socket")
    BIO_meth_set_write(method) { bio, start, count in
      TLSSocket.answer(bio, BIO_FLAGS_WRITE) { $0.send(UnsafeRawBufferPointer(start: start, count: Int(count))) }
    }
    BIO_meth_set_read(method) { bio, start, count in
      TLSSocket.answer(bio, BIO_FLAGS_READ) { $0.receive(into: UnsafeMutableRawBufferPointer(start: start, count: Int(count))) }
    }
    BIO_meth_set_ctrl(method) { bio, command, _, _ in
      if command == BIO_CTRL_FLUSH { return 1 }
      let isAtEnd = command == BIO_CTRL_EOF && BIO_get_data(bio).load(as: TLSSocket.self).hasEnded
      return isAtEnd ? 1 : 0
    }
    return method
  }()

  /// Runs a read or write for OpenSSL, and converts its result to a BIO's. A failed system call leaves its reason in `errno`.
  private static func answer(_ bio: OpaquePointer?, _ direction: Int32, by call: (inout TLSSocket) -> IOResult) -> Int32 {
    BIO_clear_flags(bio, BIO_FLAGS_READ | BIO_FLAGS_WRITE | BIO_FLAGS_SHOULD_RETRY)
    let result = call(&BIO_get_data(bio).assumingMemoryBound(to: TLSSocket.self).pointee)
    if case .bytes(let count) = result { return Int32(count) }
    if result == .wouldBlock { BIO_set_flags(bio, direction | BIO_FLAGS_SHOULD_RETRY) }
    return result == .endOfStream ? 0 : -1
  }
}
