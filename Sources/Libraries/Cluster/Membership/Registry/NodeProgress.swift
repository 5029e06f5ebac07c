import Primitives

/// A node's served revision and trust bundle version. They change on all nodes at once, so they are sent to the voters: as
/// registry entries, every node would verify and store those of every other.
public struct NodeProgress: Hashable, Sendable {
  public var revisionServed: UInt64
  public var trustBundleVersion: UInt64
  /// The version of the node's registry entry at that time. A newer entry has newer progress, even after a restart.
  public var entryVersion: EntryVersion

  public init(revisionServed: UInt64, trustBundleVersion: UInt64, entryVersion: EntryVersion) {
    self.revisionServed = revisionServed
    self.trustBundleVersion = trustBundleVersion
    self.entryVersion = entryVersion
  }
}

extension Registry {
  /// The newer of the progress in a node's registry entry and in its report. Nil if it has no entry here.
  public func progress(of node: NodeName, reported: NodeProgress?) -> NodeProgress? {
    guard let stored = self.entry(.node(node)), case .node(let entry) = stored.content else { return nil }
    if let reported, reported.entryVersion >= stored.version { return reported }
    return NodeProgress(
      revisionServed: entry.revisionServed, trustBundleVersion: entry.trustBundleVersion, entryVersion: stored.version)
  }
}

/// The messages that report and query `NodeProgress`.
public enum ProgressMessage: Hashable, Sendable {
  /// The sender's own progress, reported to a voter.
  case report(NodeProgress)
  case ask(number: UInt64)
  /// All the progress reports that a voter has collected, including its own.
  case table([NodeName: NodeProgress], number: UInt64)

  private static let format: UInt8 = 1

  public func encoded() -> [UInt8] {
    var writer = ByteWriter(reserving: 48)
    writer.uint8(Self.format)
    switch self {
    case .report(let progress):
      writer.uint8(1)
      progress.encode(into: &writer)
    case .ask(let number):
      writer.uint8(2)
      writer.varint(number)
    case .table(let table, let number):
      writer.uint8(3)
      writer.varint(number)
      writer.count(table.count)
      for (node, progress) in table.sorted(by: { $0.key < $1.key }) {
        writer.string(node.string)
        progress.encode(into: &writer)
      }
    }
    return writer.bytes
  }

  /// Decodes a message, ignoring trailing fields from newer versions.
  public init(decoding bytes: [UInt8]) throws(ByteError) {
    var reader = ByteReader(bytes)
    guard try reader.uint8() == Self.format else { throw .malformed }
    switch try reader.uint8() {
    case 1: self = .report(try NodeProgress(from: &reader))
    case 2: self = .ask(number: try reader.varint())
    case 3:
      let number: UInt64 = try reader.varint()
      var table: [NodeName: NodeProgress] = [:]
      for _ in 0..<(try reader.count(max: MembershipLimits.membersMax + 1)) {
        let node: NodeName = try reader.dnsLabel()
        table[node] = try NodeProgress(from: &reader)
      }
      self = .table(table, number: number)
    default: throw .malformed
    }
  }
}

extension NodeProgress {
  fileprivate func encode(into writer: inout ByteWriter) {
    writer.varint(revisionServed)
    writer.varint(trustBundleVersion)
    entryVersion.encode(into: &writer)
  }

  fileprivate init(from reader: inout ByteReader) throws(ByteError) {
    revisionServed = try reader.varint()
    trustBundleVersion = try reader.varint()
    entryVersion = try EntryVersion(from: &reader)
  }
}
