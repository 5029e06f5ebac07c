import MeshObjects
import Primitives

/// An object of the configuration with a number that changes whenever its content does.
final class VersionedObject: Sendable {
  let stored: StoredObject
  let version: UInt64

  init(stored: StoredObject, version: UInt64) {
    self.stored = stored
    self.version = version
  }

  static func isOlder(_ a: VersionedObject, _ b: VersionedObject) -> Bool { StoredObject.isOlder(a.stored, b.stored) }
}

/// The configuration objects by kind, limited to those that fit the `CompileBudget`.
struct ConfigStore: Sendable {
  private var byKind: [ObjectKind: [ObjectKey: VersionedObject]] = [:]
  /// A cache of each kind's objects, oldest first, which is dropped when an object of the kind changes.
  private var byAge: [ObjectKind: [VersionedObject]] = [:]
  private var lastVersion: UInt64 = 0

  private(set) var budget: CompileBudget
  /// The original objects that exceed the compile budget. `byKind` holds their fail-closed substitutes.
  private var leftOut: [ObjectKey: StoredObject] = [:]

  init(domain: String) { budget = CompileBudget(domain: domain) }

  var keys: [ObjectKey] { byKind.values.flatMap(\.keys) + leftOut.keys.filter { self[$0] == nil } }
  var kinds: Set<ObjectKind> { Set(byKind.keys) }

  subscript(_ key: ObjectKey) -> VersionedObject? { byKind[key.kind]?[key] }

  /// Returns the original object, even if it exceeds the compile budget.
  func written(_ key: ObjectKey) -> StoredObject? { leftOut[key] ?? self[key]?.stored }

  /// Returns false if an identical object is already stored.
  mutating func put(_ object: StoredObject) -> Bool {
    if written(object.key) == object { return false }
    leftOut[object.key] = nil
    // Objects generated from an Ingress are already charged to that Ingress.
    if !IngressRules.made(object.key) { budget.put(object) }
    hold(object)
    return true
  }

  /// False when there is no such object.
  mutating func remove(_ key: ObjectKey) -> Bool {
    guard written(key) != nil else { return false }
    leftOut[key] = nil
    budget.remove(key)
    release(key)
    return true
  }

  /// Excludes objects that exceed the compile budget and restores those that fit again. Returns the keys of both.
  mutating func applyBudget() -> [ObjectKey] {
    budget.settle()
    let admitted = leftOut.filter { budget.leftOut[$0.key] == nil }
    let refused = budget.leftOut.keys.filter { leftOut[$0] == nil }.compactMap { self[$0]?.stored }
    for (key, object) in admitted {
      leftOut[key] = nil
      hold(object)
    }
    for object in refused {
      leftOut[object.key] = object
      if let fallback = object.fallback { hold(fallback) } else { release(object.key) }
    }
    return admitted.keys + refused.map(\.key)
  }

  private mutating func hold(_ object: StoredObject) {
    let kind = object.key.kind
    lastVersion += 1
    byKind[kind, default: [:]][object.key] = VersionedObject(stored: object, version: lastVersion)
    byAge[kind] = nil
  }

  private mutating func release(_ key: ObjectKey) {
    byKind[key.kind]?[key] = nil
    if byKind[key.kind]?.isEmpty == true { byKind[key.kind] = nil }
    byAge[key.kind] = nil
  }

  /// Objects of one kind, oldest first.
  mutating func oldestFirst(_ kind: ObjectKind) -> [VersionedObject] {
    if let known = byAge[kind] { return known }
    let sorted = (byKind[kind] ?? [:]).values.sorted(by: VersionedObject.isOlder)
    byAge[kind] = sorted
    return sorted
  }

  /// Objects of several kinds, oldest first.
  mutating func oldestFirst(_ kinds: Set<ObjectKind>) -> [VersionedObject] {
    kinds.flatMap { oldestFirst($0) }.sorted(by: VersionedObject.isOlder)
  }
}
