import MeshObjects
import Primitives

/// The objects that a list, a watch or a deletion is about. A selector that is not understood is refused: ignored, it would select all.
struct ObjectSelector: Sendable {
  private struct FieldRequirement {
    let path: [String]
    let value: String
    let isEqual: Bool
  }

  private let namespace: String?
  private let name: String?
  private let hidesImplied: Bool
  private let labels: LabelQuery
  private let fields: [FieldRequirement]

  init(_ request: ResourceRequest) throws {
    namespace = request.namespace
    name = request.name
    hidesImplied = request.hidesImplied
    do { labels = try LabelQuery(parsing: request.query["labelSelector"] ?? "") } catch {
      throw StatusError(.badRequest, "labelSelector: \(error.reason)")
    }
    for key in labels.keys {
      if let problem = NameForm.labelProblem(key: key, value: "") {
        throw StatusError(.badRequest, "labelSelector: \(problem)")
      }
    }
    let known = ["metadata.name", "metadata.namespace"] + request.resource.selectableFields
    fields = try (request.query["fieldSelector"] ?? "").split(separator: ",").map { term in
      let field = term.prefix { $0 != "!" && $0 != "=" }
      let rest = term[field.endIndex...]
      guard known.contains(String(field)), let sign = ["!=", "==", "="].first(where: { rest.hasPrefix($0) }) else {
        throw StatusError(.badRequest, "fieldSelector: '\(term)' is not supported; compare \(known.joined(separator: ", "))")
      }
      return FieldRequirement(
        path: field.split(separator: ".").map(String.init), value: String(rest.dropFirst(sign.count)), isEqual: sign != "!=")
    }
  }

  func matches(_ object: APIObject) -> Bool {
    (namespace == nil || namespace == object.name.namespace) && (name == nil || name == object.name.name)
      && !(hidesImplied && object.isView) && labels.matches(object.labels)
      && fields.allSatisfy { ((object.json[path: $0.path[...]]?.plainText ?? "") == $0.value) == $0.isEqual }
  }
}
