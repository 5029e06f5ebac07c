import Membership
import Primitives

/// A node's incarnation also rises when it refutes a suspicion. So the record's metadata keeps the incarnation at start: its life.
extension MemberRecord {
  private static let lifeTagAndLength: [UInt8] = [2, 8]

  init(name: NodeName, address: NodeAddress, life: UInt64) {
    var writer = ByteWriter(appendingTo: Self.lifeTagAndLength)
    writer.uint64(life)
    self.init(name: name, address: address, incarnation: life, metadata: writer.bytes)
  }

  /// The incarnation with which the node's process started, or zero if its metadata lacks it.
  var life: UInt64 {
    guard metadata.starts(with: Self.lifeTagAndLength) else { return 0 }
    var reader = ByteReader(metadata.dropFirst(Self.lifeTagAndLength.count))
    return (try? reader.uint64()) ?? 0
  }
}
