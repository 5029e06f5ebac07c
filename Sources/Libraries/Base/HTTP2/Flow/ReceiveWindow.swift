/// Counts what a peer has sent against a flow-control window, of a stream or of the connection (RFC 9113 6.9).
struct ReceiveWindow: Sendable {
  /// The size of every window until SETTINGS or WINDOW_UPDATE changes it.
  static let initialSize: Int = 65_535

  /// The bytes that arrived and for which no WINDOW_UPDATE was sent.
  private var used: Int = 0
  /// The part of `used` that may be returned to the peer in a WINDOW_UPDATE.
  private var released: Int = 0

  /// Counts received bytes against a window of `size`. Returns false if the peer has sent more than it may.
  mutating func take(_ count: Int, of size: Int) -> Bool {
    used += count
    return used <= size || count == 0
  }

  /// Returns the increment of a WINDOW_UPDATE once half of the window is released.
  mutating func release(_ count: Int, of size: Int) -> Int? {
    released += count
    guard released > 0, released >= size / 2 else { return nil }
    used -= released
    return exchange(&released, with: 0)
  }

  /// Used while a body is discarded. Returns a large increment once the peer's window is smaller than a frame.
  mutating func openIfSpent(of size: Int) -> Int? {
    guard size - used < FrameHead.payloadBytesMax else { return nil }
    let increment = 1 << 30
    used -= increment
    return increment
  }
}
