import Glibc
import Primitives

/// Says how long a TCP connection waits for a peer that acknowledges nothing.
public enum TCPUserTimeout {
  /// Long enough to include the first retransmission after a one-minute network outage.
  public static let pauseMax: Duration = .seconds(150)
  /// The longest retransmission interval, and so the longest stall after a network outage ends.
  private static let retransmissionMax: Duration = .seconds(3)
  /// `TCP_RTO_MAX_MS`, since Linux 6.15.
  private static let retransmissionOption: Int32 = 44

  /// Sets TCP_USER_TIMEOUT, which overrides the keepalive probe and retransmission counts.
  public static func end(_ descriptor: Int32, after silence: Duration) { set(TCP_USER_TIMEOUT, to: silence, on: descriptor) }

  /// Lets the connection survive a network outage of this length, and resume soon after it.
  public static func outlastPause(_ descriptor: Int32, of length: Duration = pauseMax) {
    end(descriptor, after: length)
    set(retransmissionOption, to: retransmissionMax, on: descriptor)
  }

  private static func set(_ option: Int32, to time: Duration, on descriptor: Int32) {
    var value = Int32(clamping: Int64(time.inMilliseconds))
    _ = setsockopt(descriptor, Int32(IPPROTO_TCP), option, &value, socklen_t(MemoryLayout<Int32>.size))
  }
}
