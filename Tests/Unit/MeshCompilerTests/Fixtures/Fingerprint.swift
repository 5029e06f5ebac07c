import Primitives
import SnapshotModel

/// A hash of everything that a value holds, found by reflection, so that no new field of the snapshot can be forgotten.
func fingerprint(of value: Any) -> Int {
  if let deferred = value as? any Deferred { return fingerprint(of: deferred.content) }
  if type(of: value) == String.self || type(of: value) == [UInt8].self, let plain = value as? AnyHashable {
    return plain.hashValue
  }
  let mirror = Mirror(reflecting: value)
  if mirror.children.isEmpty { return mirror.displayStyle == .optional ? 0 : String(describing: value).hashValue }
  var hasher = Hasher()
  if mirror.displayStyle == .dictionary || mirror.displayStyle == .set {
    hasher.combine(mirror.children.map { fingerprint(of: $0.value) }.sorted())
    return hasher.finalize()
  }
  for child in mirror.children {
    hasher.combine(child.label)
    hasher.combine(fingerprint(of: child.value))
  }
  return hasher.finalize()
}

/// Holds its content where reflection does not look.
private protocol Deferred {
  var content: Any { get }
}

extension Lazy: Deferred {
  fileprivate var content: Any { value }
}

extension ClusterTable: Deferred {
  fileprivate var content: Any { Array(self) }
}

extension Pattern: Deferred {
  fileprivate var content: Any { source }
}
