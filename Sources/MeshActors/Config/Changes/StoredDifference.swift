import Consensus
import MeshObjects

/// What differs between two states of a stored object.
public enum StoredDifference {
  /// Lines of its YAML, each led by `+`, `-` or a blank; nil stands for an object that is not there.
  public static func lines(_ key: RecordKey, _ old: [UInt8]?, _ new: [UInt8]?) -> [String] {
    LineDifference.lines(text(key, old), text(key, new))
  }

  /// Its YAML; empty when this version cannot read it.
  public static func text(_ key: RecordKey, _ bytes: [UInt8]?) -> String {
    guard let bytes, let kind = ObjectKind(rawValue: key.kind), let yaml = ShownObject.yaml(canonical: bytes, kind: kind) else {
      return ""
    }
    return String(decoding: yaml, as: UTF8.self)
  }
}
