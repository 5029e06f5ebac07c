import AdminProtocol
import Consensus
import FeatureSupport
import MeshObjects

/// Selects objects by kind, name and namespace.
struct ObjectFilter {
  /// Empty: every kind.
  private var kinds: Set<String> = []
  private let name: String?
  private let namespace: String?

  /// - Parameter query: may have `kind`, `name` and `namespace`. `kind` is a comma-separated list.
  init(_ query: QueryParameters) throws {
    for text in (query["kind"] ?? "").split(separator: ",") {
      guard let kind = ObjectKind(named: String(text)) else {
        throw AdminFailure.invalid("there is no kind '\(text)'; \(ObjectKind.hint(forUnknown: String(text)))")
      }
      kinds.insert(kind.rawValue)
    }
    name = query["name"]
    namespace = query["namespace"]
  }

  func admits(_ key: RecordKey) -> Bool {
    (kinds.isEmpty || kinds.contains(key.kind)) && (name == nil || key.name == name)
      && (namespace == nil || key.namespace == namespace || key.namespace.isEmpty)
  }
}
