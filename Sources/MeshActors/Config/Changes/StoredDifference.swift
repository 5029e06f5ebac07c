import Consensus
import MeshObjects

/// What differs between two states of a stored object.
public enum StoredDifference {
  /// Returns the lines of the object's YAML, each led by `+`, `-` or a blank. A nil state means that the object is absent.
  public static func lines(_ key: RecordKey, _ old: [UInt8]?, _ new: [UInt8]?) -> [String] {
    LineDifference.lines(text(key, old), text(key, new))
  }

  /// Returns the object's YAML, or an empty text if this version cannot read it.
  public static func text(_ key: RecordKey, _ bytes: [UInt8]?) -> String {
    guard let bytes, let kind = ObjectKind(rawValue: key.kind), let yaml = ShownObject.yaml(canonical: bytes, kind: kind) else {
      return ""
    }
    return String(decoding: yaml, as: UTF8.self)
  }
}
