import Primitives

/// Messages between observers (nodes outside Raft) and the nodes that serve them the log.
public enum CatchUpMessage: Hashable, Sendable {
  /// The leader's applied position. If it comes from a voter, pulled entries are verified against it.
  case head(Head)
  /// Requests the entries after this position, up to `through`.
  case pull(after: Head, through: LogIndex)
  /// The entries after the requested index. Empty if the sender is not ahead of the requester.
  case entries([LogEntry], after: LogIndex)
  /// The entries were compacted away, or the asker's history is not the sender's: ask a voter for the state.
  case unavailable(after: LogIndex)
  /// Requests one chunk of the receiver's state snapshot. `at` is nil for the first chunk, and then the index that it named.
  case pullState(at: LogIndex?, offset: Int)
  case state(StatePiece)
  /// Requests the receiver's applied position. Any node responds with `reached`.
  case askHead
  /// The response to `askHead`: the sender's applied position. Unlike `head`, it may come from a non-leader.
  case reached(Head)

  /// A position in the Raft log, with the digest of the history up to it.
  public struct Head: Hashable, Sendable {
    public let index: LogIndex
    /// The hash chain (`ControlState.history`) after applying the entry at this index.
    public let digest: Digest
    public init(index: LogIndex, digest: Digest) {
      self.index = index
      self.digest = digest
    }
  }

  /// One chunk of an encoded `ControlState.snapshot`.
  public struct StatePiece: Hashable, Sendable {
    public let index: LogIndex
    public let total: Int
    public let offset: Int
    public let bytes: [UInt8]
    public init(index: LogIndex, total: Int, offset: Int, bytes: [UInt8]) {
      self.index = index
      self.total = total
      self.offset = offset
      self.bytes = bytes
    }
  }

  /// Whether to send it on the bulk lane.
  public var isBulk: Bool {
    switch self {
    case .head, .pull, .pullState, .unavailable, .askHead, .reached: false
    case .entries, .state: true
    }
  }
}

extension CatchUpMessage {
  private static let format: UInt8 = 1

  public func encoded() -> [UInt8] {
    var writer = ByteWriter(reserving: 128)
    writer.uint8(Self.format)
    switch self {
    case .head(let head):
      writer.uint8(1)
      head.encode(to: &writer)
    case .pull(let after, let through):
      writer.uint8(2)
      after.encode(to: &writer)
      writer.varint(through.number)
    case .entries(let entries, let after):
      writer.uint8(3)
      writer.varint(after.number)
      writer.count(entries.count)
      for entry in entries {
        writer.varint(entry.term.number)
        entry.payload.encode(to: &writer)
      }
    case .unavailable(let after):
      writer.uint8(4)
      writer.varint(after.number)
    case .pullState(let index, let offset):
      writer.uint8(5)
      writer.varint(index?.number ?? 0)
      writer.count(offset)
    case .state(let piece):
      writer.uint8(6)
      writer.varint(piece.index.number)
      writer.count(piece.total)
      writer.count(piece.offset)
      writer.lengthPrefixed(piece.bytes)
    case .askHead: writer.uint8(7)
    case .reached(let head):
      writer.uint8(8)
      head.encode(to: &writer)
    }
    return writer.bytes
  }

  public init(decoding bytes: [UInt8]) throws(ByteError) {
    var reader = ByteReader(bytes)
    guard try reader.uint8() == Self.format else { throw .malformed }
    switch try reader.uint8() {
    case 1: self = .head(try Head(from: &reader))
    case 2:
      let after = try Head(from: &reader)
      self = .pull(after: after, through: LogIndex(try reader.boundedNumber()))
    case 3: self = try Self.entries(from: &reader)
    case 4: self = .unavailable(after: LogIndex(try reader.boundedNumber()))
    case 5:
      let index = try reader.boundedNumber()
      self = .pullState(
        at: index == 0 ? nil : LogIndex(index), offset: try reader.count(max: RaftLimits.snapshotBytesMax))
    case 6:
      let index = LogIndex(try reader.boundedNumber())
      let total = try reader.count(max: RaftLimits.snapshotBytesMax)
      let offset = try reader.count(max: total)
      let bytes = Array(try reader.lengthPrefixed(max: min(RaftLimits.chunkBytesMax, total - offset)))
      self = .state(StatePiece(index: index, total: total, offset: offset, bytes: bytes))
    case 7: self = .askHead
    case 8: self = .reached(try Head(from: &reader))
    default: throw .malformed
    }
    try reader.finish()
  }

  /// Indexes are not carried: entries follow on `after`, so they cannot have gaps.
  private static func entries(from reader: inout ByteReader) throws(ByteError) -> CatchUpMessage {
    let after = LogIndex(try reader.boundedNumber())
    var index = after
    var entries: [LogEntry] = []
    for _ in 0..<(try reader.count(max: RaftLimits.appendEntriesMax)) {
      index = index.next
      let term = Term(try reader.boundedNumber())
      entries.append(LogEntry(index: index, term: term, payload: try LogEntry.Payload(from: &reader)))
    }
    return .entries(entries, after: after)
  }
}

extension CatchUpMessage.Head {
  func encode(to writer: inout ByteWriter) {
    writer.varint(index.number)
    writer.raw(digest.bytes)
  }

  init(from reader: inout ByteReader) throws(ByteError) {
    index = LogIndex(try reader.boundedNumber())
    digest = try Digest(from: &reader)
  }
}

extension ControlState {
  public var head: CatchUpMessage.Head { CatchUpMessage.Head(index: applied.index, digest: history) }
}
