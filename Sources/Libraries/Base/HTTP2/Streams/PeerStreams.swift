/// Tracks stream states from a client's frames: it may not use a stream it ended or reset, nor open one below the last id (RFC
/// 9113 5.1 and 5.1.1). The state outlives the streams, at one byte each.
struct PeerStreams {
  enum State: UInt8 { case unused, open, ended }

  private(set) var highest: Int32 = 0
  /// The states of the most recent streams. It is empty until the first stream opens.
  private var states: [UInt8] = []
  private static let remembered = 1024

  private static func place(_ id: Int32) -> Int { Int(id >> 1) & (remembered - 1) }

  /// Nil for streams that are idle, or so old that they were forgotten.
  private func state(_ id: Int32) -> State? {
    guard id <= highest, highest - id < 2 * Int32(Self.remembered) else { return nil }
    return State(rawValue: states[Self.place(id)])
  }

  private mutating func set(_ id: Int32, _ state: State) { states[Self.place(id)] = state.rawValue }

  private mutating func open(_ id: Int32) {
    if states.isEmpty { states = Array(repeating: State.unused.rawValue, count: Self.remembered) }
    var skipped = highest == 0 ? 1 : highest + 2
    if id > skipped, id - skipped >= 2 * Int32(Self.remembered) { skipped = id - 2 * Int32(Self.remembered) + 2 }
    while skipped < id {
      set(skipped, .unused)
      skipped += 2
    }
    highest = id
    set(id, .open)
  }

  /// Takes a client's HEADERS, DATA or RST_STREAM frame of a stream with an odd identifier.
  mutating func take(_ head: FrameHead) throws(HTTP2Error) {
    if head.kind == .headers, head.stream > highest {
      open(head.stream)
    } else {
      switch state(head.stream) {
      case .unused? where head.kind != .reset: throw .violation(head.kind == .headers ? .protocolError : .streamClosed)
      case .ended? where head.kind != .reset: throw .violation(.streamClosed)
      case .open?: break
      default: return
      }
    }
    if head.kind == .reset || head.has(.endStream) { set(head.stream, .ended) }
  }
}
