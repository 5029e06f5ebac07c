/// Bounds of the settings that patches give to listeners. A larger value is lowered, with a warning.
enum ListenerLimits {
  /// Each connection buffers its request headers in full, and they must fit `HTTP2Limits.sentHeadBytes`.
  static let headKiB = 512
  /// Some operations on a request head are quadratic in the number of headers.
  static let headerCount = 2000
  /// Concurrent streams are limited because each keeps a request in memory.
  static let concurrentStreams = 1024
  /// Bytes that a client may make the node hold, on one stream and on one connection.
  static let streamWindow = 16 << 20
  static let connectionWindow = 64 << 20
  /// The minimum buffer limit, because the proxy's own buffers are at least this large.
  static let bufferBytesMin = 64 << 10
  /// The maximum body size of a local reply, the same as for `directResponse`.
  static let replyBytes = 1 << 20
  /// Higher levels compress a few MB a second, during which a worker serves nobody else.
  static let brotliQuality = 6
  static let zstdLevel = 9
  /// The window is limited because a Brotli encoder needs twice the window size in memory.
  static let brotliWindowBits = 22
}

extension Fields {
  mutating func envoyInt(_ snake: String, from least: Int, loweredTo most: Int) -> Int? {
    guard let value = envoyInt(snake, in: least...Int(UInt32.max)) else { return nil }
    if value > most { report.warning(path / spelling(snake), "\(value) is more than the proxy allows: \(most) holds") }
    return min(value, most)
  }

  /// `per_connection_buffer_limit_bytes`.
  mutating func bufferBytes() -> Int? {
    let name = "per_connection_buffer_limit_bytes"
    guard let bytes = envoyInt(name, from: 0, loweredTo: ConfigLimits.heldBodyBytesMax) else { return nil }
    if bytes >= ListenerLimits.bufferBytesMin { return bytes }
    report.warning(path / spelling(name), "\(bytes) is less than the proxy's buffers: \(ListenerLimits.bufferBytesMin) holds")
    return ListenerLimits.bufferBytesMin
  }

  /// A value of an enumeration, by its name or its number.
  ///
  /// - Parameter names: in the order of their numbers.
  mutating func envoyChoice(_ snake: String, _ names: [String]) -> String? {
    guard let text = envoyString(snake) else { return nil }
    if let number = Int(text), names.indices.contains(number) { return names[number] }
    if names.contains(text.uppercased()) { return text.uppercased() }
    error(spelling(snake), "'\(text.prefix(60))' is not one of \(names.joined(separator: ", "))")
    return nil
  }
}
