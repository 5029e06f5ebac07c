import Consensus
import Primitives

/// A Kubernetes `resourceVersion`: the index of a Raft log entry, times 2^24, plus a sequence number.
///
/// | sequence | version of | valid on |
/// |---|---|---|
/// | 0 | a stored object; the same log entry may have written other objects too | every node |
/// | 1 | a list or a bookmark, which covers all objects that the log entry wrote | every node |
/// | 2 or more | a resource with a `MeshView`, which also changes between log entries | the node that issued the version |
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
