import Primitives

/// A stream or connection with bytes in the node's memory that their receiver has not taken.
struct Backlog {
  /// The time since the receiver last read any bytes.
  let standstill: Duration
  let age: Duration
  /// The bytes buffered within the stream's HTTP/2 window.
  let heldBytes: Int
  /// Ends the stream with an error, and frees the bytes.
  let drop: () -> Void

  /// The fraction of its recent lifetime that the stream has been stalled. This tells it from a slow reader, which also seems to
  /// pause for seconds because of kernel buffering, but keeps resuming.
  var stillShare: Double { standstill / max(min(age, OverloadLimits.backlogMemory), .milliseconds(1)) }

  private var bytes: Int { max(heldBytes, OverloadLimits.backlogBytes) }

  var isStalled: Bool { standstill >= OverloadLimits.stallTime && stillShare >= OverloadLimits.stallShare }

  /// The streams to drop while memory is short. While the node refuses requests, that is all stalled streams and the newest of
  /// the others, which caused the shortage.
  ///
  /// - Parameter allowed: the bytes of backlog that are spared, because so few are not the cause of the shortage.
  static func surplus(of all: [Backlog], allowed: Int, at level: OverloadManager.Level) -> [Backlog] {
    guard level > .normal else { return [] }
    let stalled = all.filter(\.isStalled).sorted { $0.standstill > $1.standstill }
    if level == .strained { return sparingLast(allowed, of: stalled) }
    return stalled + sparingLast(allowed, of: all.filter { !$0.isStalled }.sorted { $0.age < $1.age })
  }

  /// The backlogs without the last ones that together fit into `bytes`.
  private static func sparingLast(_ bytes: Int, of backlogs: [Backlog]) -> [Backlog] {
    var rest = backlogs
    var room = bytes
    while let last = rest.last, last.bytes <= room { room -= rest.removeLast().bytes }
    return rest
  }
}
