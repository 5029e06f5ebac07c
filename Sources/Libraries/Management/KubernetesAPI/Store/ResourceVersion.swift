import Consensus
import Primitives

/// `resourceVersion`: an index of the Raft log, times 2^24, plus a sequence number.
///
/// | sequence | version of | valid on |
/// |---|---|---|
/// | 0 | a stored object, which its entry may have written together with others | every node |
/// | 1 | a list or a bookmark: the whole entry was seen | every node |
/// | above | a resource with a `MeshView`, which also changes between entries | the node that issued it |
struct ResourceVersion: Hashable, Comparable {
  private static let sequenceBits: UInt64 = 24
  /// Each node starts counting at a random value in this range, so as not to mistake another node's version for its own.
  static let localOrigins: Range<UInt64> = 2..<(1 << (sequenceBits - 1))

  private var number: UInt64

  init(_ index: LogIndex, sequence: UInt64 = 0) { number = index.number << Self.sequenceBits | sequence }
  init(through index: LogIndex) { self.init(index, sequence: 1) }

  init(parsing text: String) throws {
    guard let number = parseDecimal(text.utf8, max: .max) else {
      throw StatusError(.badRequest, "resourceVersion '\(text.prefix(40))' is not a version that this server issued")
    }
    self.number = number
  }

  var index: LogIndex { LogIndex(number >> Self.sequenceBits) }
  var coversWholeEntry: Bool { self != ResourceVersion(index) }
  var json: JSONValue { .string(String(number)) }

  mutating func advance(toAtLeast least: ResourceVersion) { number = max(number + 1, least.number) }

  static func < (a: ResourceVersion, b: ResourceVersion) -> Bool { a.number < b.number }
}
