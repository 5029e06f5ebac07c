import Glibc

/// What the kernel knows about the bytes that were written to a TCP socket.
extension Socket {
  public struct Sending: Sendable {
    let unsentBytes: Int
    let bytesPerSecond: UInt64
    public let timeSinceLastData: Duration
  }

  /// The offsets of `tcpi_notsent_bytes` and `tcpi_delivery_rate` in `struct tcp_info`, which libc does not declare.
  private static let unsentOffset: Int = 144
  private static let rateOffset: Int = 160

  /// Nil for a socket that is not TCP's.
  public static func sending(on descriptor: Int32) -> Sending? {
    withUnsafeTemporaryAllocation(byteCount: max(rateOffset + 8, MemoryLayout<tcp_info>.size), alignment: 8) { info in
      var length = socklen_t(info.count)
      guard getsockopt(descriptor, Int32(IPPROTO_TCP), TCP_INFO, info.baseAddress, &length) == 0, length >= rateOffset + 8
      else { return nil }
      return Sending(
        unsentBytes: Int(info.load(fromByteOffset: unsentOffset, as: UInt32.self)),
        bytesPerSecond: info.load(fromByteOffset: rateOffset, as: UInt64.self),
        timeSinceLastData: .milliseconds(info.load(as: tcp_info.self).tcpi_last_data_sent))
    }
  }

  public struct Liveness: Sendable {
    /// The smoothed round-trip time; zero until the kernel has measured one.
    public let roundTrip: Duration
    /// The keepalives and window probes since the peer's last acknowledgement.
    public let unansweredProbes: Int
    /// The longest time that can have passed since the kernel last tried to retransmit; nil unless it is retransmitting.
    public let sinceRetransmission: Duration?
    public let sinceAcknowledgement: Duration
  }

  /// All zero for a socket that is not TCP's.
  public static func liveness(of descriptor: Int32) -> Liveness {
    var info = tcp_info()
    var length = socklen_t(MemoryLayout<tcp_info>.size)
    _ = getsockopt(descriptor, Int32(IPPROTO_TCP), TCP_INFO, &info, &length)
    // A retransmission that finds no route sends nothing. The kernel tries after each pause, and its timers run up to an eighth late.
    let sinceTry: Duration = min(.milliseconds(info.tcpi_last_data_sent), .microseconds(info.tcpi_rto) * 5 / 4)
    return Liveness(
      roundTrip: .microseconds(info.tcpi_rtt), unansweredProbes: Int(info.tcpi_probes),
      sinceRetransmission: info.tcpi_retransmits > 0 ? sinceTry : nil,
      sinceAcknowledgement: .milliseconds(info.tcpi_last_ack_recv))
  }

  /// The bytes that the peer's kernel has not confirmed.
  public static func unacknowledgedBytes(of descriptor: Int32) -> Int {
    var count: Int32 = 0
    return ioctl(descriptor, UInt(TIOCOUTQ), &count) == 0 ? Int(count) : 0
  }
}
