import Glibc

/// Limits a TCP socket's unsent bytes to about 20 ms of the link's throughput. Data queued in the kernel cannot be overtaken, so
/// a multiplexed connection must hold bulk data back.
public struct SendBacklog: Sendable {
  private static let bytes: ClosedRange<Int> = (4 << 10)...(512 << 10)
  private static let fillsPerSecond: UInt64 = 50

  /// The smallest write, about one packet. A TLS record must arrive whole, and streams interleave only between records.
  private static let pieceMin: Int = 1_300

  /// Bytes that may be written before the kernel is asked again.
  private var credit: Int = 16 << 10
  /// A smaller credit is renewed early, since it would only split a write.
  private var creditMin: Int = 1
  private var lowWater: Int32 = 0
  /// The maximum size of one write, once the link has been found saturated.
  private var piece: Int = .max
  /// Whether the writer is waiting for the socket to become writable, and must resume then.
  public private(set) var isWaiting: Bool = false

  public init() {}

  public static var unlimited: SendBacklog {
    var backlog = SendBacklog()
    backlog.credit = .max
    return backlog
  }

  /// The bytes to write now; 0 until the socket is writable again.
  @inline(__always) public mutating func room(in descriptor: Int32) -> Int {
    if credit < creditMin { ask(descriptor) }
    return min(credit, piece)
  }

  @inline(__always) public mutating func wrote(_ count: Int) { credit &-= count }

  /// Renews `credit` from the kernel's delivery rate and the number of unsent bytes.
  @inline(never) private mutating func ask(_ descriptor: Int32) {
    credit = 0
    isWaiting = false
    guard let sending = Socket.sending(on: descriptor) else { return credit = .max }
    let target = min(
      max(Int(clamping: sending.bytesPerSecond / Self.fillsPerSecond), Self.bytes.lowerBound), Self.bytes.upperBound)
    credit = target
    creditMin = target / 4
    let isFull = sending.unsentBytes >= target / 2
    if isFull || lowWater != 0, lowWater != target {
      lowWater = Int32(target)
      piece = max(Self.pieceMin, target / 4)
      _ = setsockopt(descriptor, Int32(IPPROTO_TCP), TCP_NOTSENT_LOWAT, &lowWater, socklen_t(MemoryLayout<Int32>.size))
    }
    guard isFull else { return }
    // The kernel signals writability only after the socket has been seen to be full, so poll it.
    var entry = pollfd(fd: descriptor, events: Int16(POLLOUT), revents: 0)
    if poll(&entry, 1, 0) == 0 {
      credit = 0
      isWaiting = true
    }
  }
}
