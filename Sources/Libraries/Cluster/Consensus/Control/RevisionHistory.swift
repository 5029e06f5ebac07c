import Primitives

/// One change of the configuration, with what it replaced, so that it can be undone.
public struct ConfigurationRevision: Hashable, Sendable {
  /// The index of the Raft entry that created this revision.
  public let number: LogIndex
  /// The number of the preceding revision.
  public let previous: LogIndex
  public let author: String
  /// In the order of keys.
  public let changes: [Change]

  public struct Change: Hashable, Sendable {
    public let key: RecordKey
    /// The object before the change, or nil if it did not exist.
    public let before: ObjectRecord?
  }

  /// The approximate size of this revision in the control state, in bytes.
  var cost: Int { changes.reduce(author.utf8.count) { $0 + 128 + ($1.before?.bytes.count ?? 0) } }
}

/// The latest revisions, bounded in count and bytes: the oldest are forgotten first.
public struct RevisionHistory: Hashable, Sendable {
  /// Oldest first.
  public private(set) var all: [ConfigurationRevision] = []
  private var bytes = 0

  public init() {}

  mutating func append(_ revision: ConfigurationRevision) {
    all.append(revision)
    bytes += revision.cost
    var kept = all[...]
    while kept.count > ControlLimits.revisionsMax || bytes > ControlLimits.revisionBytesMax, let oldest = kept.popFirst() {
      bytes -= oldest.cost
    }
    if kept.count < all.count { all = Array(kept) }
  }

  /// The revisions after one, oldest first; nil when the history does not reach back to it.
  public func later(than revision: LogIndex) -> [ConfigurationRevision]? {
    let later = all.drop { $0.number <= revision }
    guard let first = later.first, first.previous == revision else { return nil }
    return Array(later)
  }

  func encode(to writer: inout ByteWriter) {
    writer.count(all.count)
    for revision in all {
      writer.varint(revision.number.number)
      writer.varint(revision.previous.number)
      writer.string(revision.author)
      writer.count(revision.changes.count)
      for change in revision.changes {
        change.key.encode(to: &writer)
        writer.bool(change.before != nil)
        change.before?.encode(to: &writer)
      }
    }
  }

  init(from reader: inout ByteReader) throws(ByteError) {
    for _ in 0..<(try reader.count(max: ControlLimits.revisionsMax)) {
      let number = LogIndex(try reader.boundedNumber())
      let previous = LogIndex(try reader.boundedNumber())
      let author = try reader.string(max: ControlLimits.noteBytesMax)
      let changes = try reader.list(max: ControlLimits.changesMax) { r throws(ByteError) in
        ConfigurationRevision.Change(key: try RecordKey(from: &r), before: try r.bool() ? try ObjectRecord(from: &r) : nil)
      }
      append(ConfigurationRevision(number: number, previous: previous, author: author, changes: changes))
    }
  }
}

extension ControlState {
  /// The objects as they were at a revision; nil when the history does not reach back to it.
  public func objects(at wanted: LogIndex) -> ObjectTable? {
    if wanted == revision { return objects }
    var state = objects
    for change in revisions.all.reversed() where change.number > wanted {
      for item in change.changes { state[item.key] = item.before }
      if change.previous == wanted { return state }
    }
    return nil
  }
}
