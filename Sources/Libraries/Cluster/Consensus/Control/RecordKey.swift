import Primitives

/// What names one configuration object: its API group and kind, its namespace and its name.
public struct RecordKey: Hashable, Comparable, Sendable, CustomStringConvertible {
  /// For example `networking.istio.io`; empty for the core group.
  public let group: String
  public let kind: String
  /// Empty for objects of the whole mesh.
  public let namespace: String
  public let name: String

  /// A per-process seeded hash of the bytes. Keys compare by it first, so Unicode-equivalent names stay distinct.
  let digest: Int

  public init(group: String, kind: String, namespace: String, name: String) {
    self.group = group
    self.kind = kind
    self.namespace = namespace
    self.name = name
    var hasher = Hasher()
    for field in [group, kind, namespace, name] {
      var word: UInt64 = 0
      var count = 0
      for byte in field.utf8 {
        word = word << 8 | UInt64(byte)
        count += 1
        if count % 8 == 0 { hasher.combine(word) }
      }
      hasher.combine(word)
      hasher.combine(count)
    }
    digest = hasher.finalize()
  }

  public static func == (a: RecordKey, b: RecordKey) -> Bool {
    a.digest == b.digest && a.name == b.name && a.namespace == b.namespace && a.kind == b.kind && a.group == b.group
  }
  public static func < (a: RecordKey, b: RecordKey) -> Bool {
    var order = compare(a.group, b.group)
    if order == 0 { order = compare(a.kind, b.kind) }
    if order == 0 { order = compare(a.namespace, b.namespace) }
    if order == 0 { order = compare(a.name, b.name) }
    return order < 0
  }
  public func hash(into hasher: inout Hasher) { hasher.combine(digest) }

  public var description: String {
    let path = namespace.isEmpty ? name : "\(namespace)/\(name)"
    return group.isEmpty ? "\(kind) \(path)" : "\(kind).\(group) \(path)"
  }

  private var fields: [String] { [group, kind, namespace, name] }

  /// Appends integers that sort like the key. Each byte is incremented, which UTF-8 allows, so that zero can end a field.
  func appendSortKey(to words: inout [UInt64]) {
    for field in fields {
      var word = UInt64(0)
      var shift = 56
      for byte in field.utf8 {
        word |= (UInt64(byte) + 1) << shift
        shift -= 8
        guard shift < 0 else { continue }
        words.append(word)
        word = 0
        shift = 56
      }
      words.append(word)
    }
  }

  /// Compares bytewise, so that all nodes agree on the order.
  private static func compare(_ a: String, _ b: String) -> Int {
    var own = a.utf8.makeIterator()
    var its = b.utf8.makeIterator()
    while true {
      let x = own.next()
      let y = its.next()
      guard let x else { return y == nil ? 0 : -1 }
      guard let y else { return 1 }
      if x != y { return x < y ? -1 : 1 }
    }
  }

  public func encode(to writer: inout ByteWriter) {
    for field in [group, kind, namespace, name] { writer.string(field) }
  }

  public init(from reader: inout ByteReader) throws(ByteError) {
    let group = try reader.string(max: ControlLimits.keyFieldBytesMax)
    let kind = try reader.string(max: ControlLimits.keyFieldBytesMax)
    let namespace = try reader.string(max: ControlLimits.keyFieldBytesMax)
    let name = try reader.string(max: ControlLimits.keyFieldBytesMax)
    self.init(group: group, kind: kind, namespace: namespace, name: name)
  }
}
