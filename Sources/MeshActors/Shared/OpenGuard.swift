import Consensus
import MeshObjects

/// A stored object that is meant to restrict access and does not.
public struct OpenGuard: Codable, Sendable, Hashable {
  /// The object's kind and name, such as `EnvoyFilter istio-system/login`.
  public var object: String
  public var reason: String

  init(_ key: RecordKey, _ reason: String) {
    object = key.namespace.isEmpty ? "\(key.kind) \(key.name)" : "\(key.kind) \(key.namespace)/\(key.name)"
    self.reason = reason
  }

  public var text: String { "\(object): \(reason)" }

  /// Returns the unenforced access controls among the Kubernetes API's custom resources, which no snapshot contains.
  public static func all(in auxiliary: AuxiliaryStore) -> [OpenGuard] {
    auxiliary.records.inKeyOrder { ForeignGuards.mayGuard(group: $0.group, kind: $0.kind) }.compactMap { key, record in
      ForeignGuards.unenforced(group: key.group, kind: key.kind, json: record.bytes).map { OpenGuard(key, $0.description) }
    }
  }
}
