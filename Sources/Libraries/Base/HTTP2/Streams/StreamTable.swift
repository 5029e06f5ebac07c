/// The open streams of a session. Stream ids only increase, so a sorted list gives fast lookups whichever ids a peer chooses.
/// Closed stream objects are reused with their buffers.
struct StreamTable {
  private static let spareMax: Int = 128

  /// Closed streams leave gaps in `streams`, which are removed together.
  private var ids: [Int32] = []
  private var streams: [HTTP2Stream?] = []
  private var spare: [HTTP2Stream] = []
  private(set) var count: Int = 0

  var all: [HTTP2Stream] { streams.compactMap { $0 } }
  var firstOwner: AnyObject? { streams.lazy.compactMap { $0?.owner }.first }

  subscript(id: Int32) -> HTTP2Stream? {
    let ids = ids.span
    var low = 0
    var high = ids.count
    while low < high {
      let middle = (low &+ high) >> 1
      if ids[middle] < id { low = middle &+ 1 } else { high = middle }
    }
    return low < ids.count && ids[low] == id ? streams[low] : nil
  }

  /// Adds a stream, reusing a closed one if possible. `id` must be higher than all earlier ids.
  mutating func open(_ id: Int32) -> HTTP2Stream {
    if streams.count >= 2 * count + 32 { removeGaps() }
    let stream = takeSpare() ?? HTTP2Stream()
    stream.reset(id: id, slot: streams.count)
    ids.append(id)
    streams.append(stream)
    count += 1
    return stream
  }

  /// Removes the stream from the table. Returns false if it was closed already.
  mutating func close(_ stream: HTTP2Stream) -> Bool {
    guard let slot = stream.state.slot else { return false }
    stream.state.slot = nil
    count -= 1
    if let closed = streams[slot].take(), spare.count < Self.spareMax { spare.append(closed) }
    return true
  }

  /// Returns a closed stream for reuse, but never one that is still referenced.
  private mutating func takeSpare() -> HTTP2Stream? {
    while var stream = spare.popLast() {
      if isKnownUniquelyReferenced(&stream) { return stream }
    }
    return nil
  }

  private mutating func removeGaps() {
    var kept = 0
    for slot in streams.indices where streams[slot] != nil {
      streams[slot]?.state.slot = kept
      streams.swapAt(kept, slot)
      ids[kept] = ids[slot]
      kept += 1
    }
    streams.removeSubrange(kept...)
    ids.removeSubrange(kept...)
  }
}
