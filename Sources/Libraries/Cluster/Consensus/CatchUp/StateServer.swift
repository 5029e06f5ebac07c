import Primitives

/// Serves full state snapshots to observers. One encoded snapshot is reused for all requests within a few seconds.
public struct StateServer: Sendable, Equatable {
  private var bytes: [UInt8] = []
  private var index: LogIndex?
  private var madeAt = Instant.zero
  private var askedAt = Instant.zero
  static let life: Duration = .seconds(10)

  public init() {}

  /// Returns the chunk at `offset` of the snapshot at index `asked`, or else the first chunk of the cached or a new snapshot.
  ///
  /// - Parameter keepsBytes: whether to serve the cached snapshot even if it is a few seconds old, so that other transfers go on.
  public mutating func answer(
    at asked: LogIndex?, offset: Int, state: ControlState, now: Instant, keepsBytes: Bool = false
  ) -> CatchUpMessage {
    if asked == nil || asked != index || index == nil {
      // A request for a replaced snapshot gets the cached one. Encoding a new one would make the peers restart each other's transfers.
      let wantsNewest: Bool = asked == nil && !keepsBytes
      if index == nil || (index != state.applied.index && wantsNewest) || now - madeAt > Self.life {
        bytes = state.snapshot()
        index = state.applied.index
        madeAt = now
      }
    }
    askedAt = now
    let start = asked == index ? min(offset, bytes.count) : 0
    let end = min(bytes.count, start + RaftLimits.chunkBytesMax)
    return .state(
      CatchUpMessage.StatePiece(
        index: index ?? .zero, total: bytes.count, offset: start, bytes: Array(bytes[start..<end])))
  }

  /// Frees the bytes once nobody has asked for a while.
  public mutating func expire(at now: Instant) {
    if index != nil, now - askedAt > Self.life { self = StateServer() }
  }
}
