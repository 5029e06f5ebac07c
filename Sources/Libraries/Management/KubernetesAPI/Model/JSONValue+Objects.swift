import MeshObjects
import Primitives

extension JSONValue: ExpressibleByStringInterpolation, ExpressibleByBooleanLiteral, ExpressibleByArrayLiteral,
  ExpressibleByDictionaryLiteral
{
  public init(stringLiteral text: String) { self = .string(text) }
  public init(booleanLiteral flag: Bool) { self = .bool(flag) }
  public init(arrayLiteral items: JSONValue...) { self = .array(items) }
  public init(dictionaryLiteral members: (String, JSONValue)...) { self = .object(Dictionary(members) { _, last in last }) }
}

extension JSONValue {
  static func integer(_ number: some BinaryInteger) -> JSONValue { .number(String(number)) }
  static func strings(_ texts: [String]) -> JSONValue { .array(texts.map { .string($0) }) }
  static func stringMap(_ texts: [String: String]) -> JSONValue { .object(texts.mapValues { .string($0) }) }

  init?(_ node: YAMLNode) { try? self.init(parsing: JSONText.canonical(node), limits: KubernetesLimits.body) }

  var members: [String: JSONValue]? { if case .object(let members) = self { members } else { nil } }
  var compactText: String { String(decoding: text, as: UTF8.self) }
  /// A string without quotes, anything else as JSON.
  var plainText: String { string ?? compactText }

  /// Setting a value creates any missing parent objects. Setting nil removes the value.
  subscript(at path: String...) -> JSONValue? {
    get { self[path: path[...]] }
    set { self[path: path[...]] = newValue }
  }

  subscript(path path: ArraySlice<String>) -> JSONValue? {
    get {
      guard let name = path.first else { return self }
      return self[name]?[path: path.dropFirst()]
    }
    set {
      guard let name = path.first, newValue != nil || self[name] != nil else { return }
      var members = members ?? [:]
      // Drop this reference, so that the members are mutated in place instead of being copied.
      self = .null
      if path.count == 1 { members[name] = newValue } else { members[name, default: [:]][path: path.dropFirst()] = newValue }
      self = .object(members)
    }
  }

  /// Empty where there is no such string.
  func string(at path: String...) -> String { self[path: path[...]]?.string ?? "" }
  /// Empty where there is no such array.
  func items(at path: String...) -> [JSONValue] { self[path: path[...]]?.array ?? [] }

  func removing(_ names: String...) -> JSONValue { members.map { .object($0.filter { !names.contains($0.key) }) } ?? self }

  func renaming(_ name: String, to other: String) -> JSONValue {
    var renamed = removing(name)
    renamed[at: other] = self[name]
    return renamed
  }

  /// Null members count as absent, as in Kubernetes.
  var withoutNulls: JSONValue {
    switch self {
    case .object(let members): .object(members.compactMapValues { $0 == .null ? nil : $0.withoutNulls })
    case .array(let items): .array(items.map(\.withoutNulls))
    default: self
    }
  }

  var depth: Int {
    switch self {
    case .object(let members): 1 + (members.values.map(\.depth).max() ?? 0)
    case .array(let items): 1 + (items.map(\.depth).max() ?? 0)
    default: 0
    }
  }
}

/// The metadata of a Kubernetes object.
extension JSONValue {
  static let lastAppliedAnnotation = "kubectl.kubernetes.io/last-applied-configuration"

  subscript(metadata name: String) -> JSONValue? {
    get { self["metadata"]?[name] }
    set { self[at: "metadata", name] = newValue }
  }

  subscript(annotation name: String) -> JSONValue? {
    get { self[metadata: "annotations"]?[name] }
    set {
      self[at: "metadata", "annotations", name] = newValue
      if self[metadata: "annotations"] == .object([:]) { self[metadata: "annotations"] = nil }
    }
  }

  var objectName: ObjectName {
    ObjectName(namespace: string(at: "metadata", "namespace"), name: string(at: "metadata", "name"))
  }
  var uid: String { string(at: "metadata", "uid") }
  var finalizers: [JSONValue] { items(at: "metadata", "finalizers") }
  var owners: [JSONValue] { items(at: "metadata", "ownerReferences") }
  var isTerminating: Bool { self[metadata: "deletionTimestamp"] != nil }
  /// The fields whose change makes a new generation.
  var desiredState: JSONValue { removing("apiVersion", "metadata", "status") }
}

struct ObjectName: Hashable, Comparable {
  /// Empty for cluster-scoped objects.
  var namespace = ""
  var name: String

  static func < (a: ObjectName, b: ObjectName) -> Bool { (a.namespace, a.name) < (b.namespace, b.name) }
}
