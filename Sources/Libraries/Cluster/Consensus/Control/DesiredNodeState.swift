import Primitives

/// The state that an operator has requested for a node.
public enum DesiredNodeState: UInt8, Hashable, Sendable, CaseIterable, CustomStringConvertible {
  case active = 0
  /// Keeps its membership, but takes no role, no vote and no new traffic until it is made active again.
  case draining = 1
  /// Leaving permanently: like `draining`, but the process exits once it is no longer a voter. A restart reactivates it.
  case leaving = 2
  /// The node is dead and about to be removed. It is dropped from the voters before its name can be reused.
  case gone = 3

  public var description: String {
    switch self {
    case .active: "active"
    case .draining: "draining"
    case .leaving: "leaving"
    case .gone: "gone"
    }
  }
}

/// A key that gossip datagrams are sealed with.
public struct GossipKey: Hashable, Sendable {
  public static let byteCount = 32
  /// The key id in every datagram. Id 1 is the key derived from the join secret, so these start at 2 and wrap to 2.
  public let id: UInt8
  public let bytes: [UInt8]

  public init(id: UInt8, bytes: [UInt8]) {
    self.id = id
    self.bytes = bytes
  }

  static let firstID: UInt8 = 2
  static func id(after last: UInt8?) -> UInt8 { last.map { $0 == .max ? firstID : $0 + 1 } ?? firstID }

  func encode(to writer: inout ByteWriter) {
    writer.uint8(id)
    writer.raw(bytes)
  }

  init(from reader: inout ByteReader) throws(ByteError) {
    id = try reader.uint8()
    guard id >= Self.firstID else { throw .malformed }
    bytes = Array(try reader.bytes(count: Self.byteCount))
  }
}
