/// The flow-control window of the bulk lane, which limits the bytes in flight that the peer has not read.
///
/// An urgent frame has to wait behind all bulk data in the socket buffers of both sides. If the peer reads more slowly than
/// this side writes, that can be megabytes. So the sender follows each part of a transfer with a ping, and the pong shows that
/// the peer has read up to that point. Every peer answers pings, so this needs no negotiation.
struct BulkWindow: Sendable {
  /// This bit marks the ids of flow-control pings. Round-trip pings use the sender's timestamp as their id.
  private static let idBit: UInt64 = 1 << 63

  /// Bulk bytes since the link began: taken for sending, covered by the last marker ping, and read by the peer.
  private var taken: UInt64 = 0
  private var marked: UInt64 = 0
  private var read: UInt64 = 0
  /// The offsets of unanswered marker pings; at most `LinkLimits.bulkWindowBytes` divided by `bulkMarkBytes`, plus 1.
  private var marks: [UInt64] = []
  /// The sequence number of the first entry in `marks`.
  private var firstMark: UInt64 = 0

  /// The bytes that may still be sent. A sender may overshoot this by part of one frame.
  var room: Int { max(0, LinkLimits.bulkWindowBytes - Int(clamping: taken &- read)) }

  /// Records bytes dequeued for sending. Returns the id of a marker ping to send after them, if one is due.
  mutating func take(_ bytes: Int) -> UInt64? {
    taken &+= UInt64(bytes)
    guard taken &- marked >= UInt64(LinkLimits.bulkMarkBytes) else { return nil }
    marked = taken
    marks.append(taken)
    return Self.idBit | (firstMark &+ UInt64(marks.count - 1))
  }

  /// Handles a pong; false if it is not for a marker ping. Frames are ordered, so the oldest marker is answered first. Any other
  /// number is the peer's mistake, and does not open the window.
  mutating func answered(_ id: UInt64) -> Bool {
    guard id & Self.idBit != 0 else { return false }
    if let first = marks.first, id == Self.idBit | firstMark {
      read = first
      marks.removeFirst()
      firstMark &+= 1
    }
    return true
  }
}
