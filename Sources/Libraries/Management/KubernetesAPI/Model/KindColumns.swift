import Consensus
import MeshObjects
import Primitives

/// kubectl's columns of a kind, for `mesh-node get`.
package struct KindColumns {
  private let resource: Resource
  package let documents: [JSONValue]

  /// Adds what the columns need to an object as it is shown.
  package static func document(_ shown: String, of record: ObjectRecord) -> String {
    var object = parse(shown)
    object[metadata: "creationTimestamp"] = record.json?.stampedCreation
    return object.compactText
  }

  package init(of kind: ObjectKind, documents: [String]) {
    let resource = Resource(kind.group, kind.documentKind, .configuration(kind))
    self.resource = resource
    self.documents = documents.map { resource.defaulted(Self.parse($0)) }
  }

  package func columns(at now: Int64) -> [(head: String, cells: [String])] {
    Column.builtIn(for: resource).filter { !$0.isWide }.map { column in
      (column.name.uppercased(), documents.map { column.value($0) == nil ? "" : column.cell(of: $0, at: now).plainText })
    }
  }

  private static func parse(_ text: String) -> JSONValue {
    (try? JSONValue(parsing: Array(text.utf8), limits: KubernetesLimits.stored)) ?? .null
  }
}
