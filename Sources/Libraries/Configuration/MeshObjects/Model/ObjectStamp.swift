import Primitives

/// The bookkeeping of a stored object: how often its specification has changed, and when it last did.
///
/// The stamp is stored in the object's bytes, as `metadata.generation` and `metadata.managedFields`. Decoding an object ignores
/// both fields, so versions that know nothing of stamps read the same object. Objects of Kubernetes' core API group have no
/// stamp, as in Kubernetes.
public struct ObjectStamp: Hashable, Sendable {
  /// `metadata.generation`: 1 for a new object, one more with each change of anything but its metadata.
  public var generation: Int
  /// The modification time in Unix seconds; nil if an earlier release stored the object without it.
  public var changed: Int64?

  public init(generation: Int = 1, changed: Int64? = nil) {
    self.generation = generation
    self.changed = changed
  }

  private static let generationField = "generation"
  private static let writesField = "managedFields"
  private static let timeField = "time"

  /// Returns the bytes to store over `old`: `bytes` with a new stamp, or `old` itself if only the stamp would differ.
  ///
  /// - Parameter seconds: now, since 1970.
  public static func write(_ bytes: [UInt8], over old: [UInt8]?, at seconds: Int64) -> [UInt8] {
    guard let new = StampedDocument(bytes) else { return bytes }
    guard let old, let previous = StampedDocument(old) else {
      return new.bytes(with: ObjectStamp(generation: 1, changed: seconds))
    }
    if new.content == previous.content { return old }
    if new.specification == previous.specification { return new.bytes(with: previous.stamp, created: previous.created) }
    return new.bytes(with: ObjectStamp(generation: previous.stamp.generation + 1, changed: seconds), created: previous.created)
  }

  /// Reads the stamp of a stored document.
  init(of document: YAMLNode) {
    self.init()
    guard let metadata = document["metadata"] else { return }
    if case .int(let number)? = metadata[Self.generationField]?.value, number > 0 { generation = Int(clamping: number) }
    if case .sequence(let writes)? = metadata[Self.writesField]?.value,
      case .int(let seconds)? = writes.first?[Self.timeField]?.value
    {
      changed = seconds
    }
  }

  static func isOwn(_ name: String) -> Bool { name == generationField || name == writesField }

  /// The creation time of a stored document in Unix seconds; nil if it was not recorded.
  fileprivate func creation(of document: YAMLNode) -> Int64? {
    if generation == 1 { return changed }
    guard case .sequence(let writes)? = document["metadata"]?[Self.writesField]?.value,
      case .int(let seconds)? = writes.dropFirst().first?[Self.timeField]?.value
    else { return nil }
    return seconds
  }

  /// Serialises the stamp: the modification time first, then the creation time from generation 2 onwards.
  fileprivate func entries(created: Int64?) -> [(String, YAMLNode)] {
    let times = [changed, generation > 1 ? created : nil].compactMap(\.self)
    let writes = times.isEmpty ? nil : YAMLNode.list(times.map { .map([(Self.timeField, .number(Int($0)))]) })
    return [(Self.generationField, .number(generation))] + (writes.map { [(Self.writesField, $0)] } ?? [])
  }
}

/// A stored document, split into its stamp and its content.
private struct StampedDocument {
  let stamp: ObjectStamp
  let created: Int64?
  private let metadata: [YAMLEntry]
  private let rest: [YAMLEntry]

  /// Fails if the bytes are not an object, or are of the core API group, which has no stamps and no slash in `apiVersion`.
  init?(_ bytes: [UInt8]) {
    guard let document = YAMLParser.parse(bytes).documents.first, case .mapping(let entries) = document.value,
      case .mapping(let metadata)? = document["metadata"]?.value, case .string(let version)? = document["apiVersion"]?.value,
      version.utf8.contains(ASCII.slash)
    else { return nil }
    stamp = ObjectStamp(of: document)
    created = stamp.creation(of: document)
    self.metadata = metadata.filter { !ObjectStamp.isOwn($0.key) }
    rest = entries.filter { $0.key != "metadata" }
  }

  /// The document without its metadata.
  var specification: [UInt8] { JSONText.canonical(node(rest)) }
  /// The document with its metadata, but without the stamp.
  var content: [UInt8] { bytes(metadata) }

  func bytes(with stamp: ObjectStamp, created: Int64? = nil) -> [UInt8] {
    bytes(metadata + stamp.entries(created: created).map { YAMLEntry(key: $0.0, position: $0.1.position, value: $0.1) })
  }

  private func bytes(_ metadata: [YAMLEntry]) -> [UInt8] {
    let node = node(metadata)
    return JSONText.canonical(self.node(rest + [YAMLEntry(key: "metadata", position: node.position, value: node)]))
  }

  private func node(_ entries: [YAMLEntry]) -> YAMLNode { YAMLNode(.mapping(entries), at: SourcePosition(line: 1, column: 1)) }
}
