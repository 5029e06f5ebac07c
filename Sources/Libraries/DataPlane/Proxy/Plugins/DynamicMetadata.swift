import Primitives

/// The values that scripts set on a stream (Envoy, "dynamic metadata"), by workload, namespace and key.
struct DynamicMetadata {
  enum Value {
    /// A string, which may be a binary body.
    case bytes([UInt8])
    /// Any other value. It is kept as text, since a parsed one takes many times the room.
    case json([UInt8])

    /// Extracts the value at `path` from a JSON document; nil if it is missing or null.
    init?(_ document: JSONValue, at path: ArraySlice<String>) {
      switch path.reduce(JSONValue?.some(document), { $0?[$1] }) {
      case nil, .null?: return nil
      case .string(let text)?: self = .bytes(Array(text.utf8))
      case let other?: self = .json(other.text)
      }
    }

    var text: [UInt8] {
      switch self {
      case .bytes(let text), .json(let text): text
      }
    }

    /// nil for a text that is no JSON within the limits.
    var parsed: JSONValue? {
      switch self {
      case .bytes(let bytes): .string(String(decoding: bytes, as: UTF8.self))
      case .json(let text): try? JSONValue(parsing: text, limits: FilterLimits.metadata)
      }
    }
  }

  private var values: [String: [String: [String: Value]]] = [:]
  private var bytes = 0

  func namespaces(of workload: String) -> [String: [String: Value]] { values[workload] ?? [:] }

  /// - Parameter path: a namespace, and the keys below it.
  func value(at path: [String], of workload: String) -> Value? {
    guard let members = path.first.flatMap({ values[workload]?[$0] }) else { return nil }
    guard path.count > 1 else { return .json(JSONValue.object(members.compactMapValues(\.parsed)).text) }
    if case .bytes(let bytes)? = members[path[1]] { return path.count == 2 ? .bytes(bytes) : nil }
    return members[path[1]]?.parsed.flatMap { Value($0, at: path.dropFirst(2)) }
  }

  /// Sets a value. Returns false if that would exceed the size limit.
  mutating func set(_ key: String, in namespace: String, to value: Value, of workload: String) -> Bool {
    let entry = namespace.utf8.count + key.utf8.count + FilterLimits.entryOverheadBytes
    let growth = value.text.count + (values[workload]?[namespace]?[key].map { -$0.text.count } ?? entry)
    guard bytes + growth <= FilterLimits.metadata.bytes else { return false }
    bytes += growth
    values[workload, default: [:]][namespace, default: [:]][key] = value
    return true
  }
}
