import Primitives
import Protobuf

/// The OpenAPI documents, from which kubectl learns that the server validates fields and takes dry runs.
struct OpenAPI {
  /// Uses a dot in place of `@`: kubectl 1.20 requests the media type with `@`, but cannot parse it.
  static let version2Type = "application/com.github.proto-openapi.spec.v2.v1.0+protobuf"
  private static let kindExtension = "x-kubernetes-group-version-kind"
  private static let writeParameters = ["dryRun", "fieldManager", "fieldValidation"]

  let groupVersions: [GroupVersion]

  private static func path(of resource: Resource, in served: GroupVersion) -> String {
    "/\(served.path)/\(resource.isNamespaced ? "namespaces/{namespace}/" : "")\(resource.plural)/{name}"
  }

  // MARK: Version 3

  /// - Parameter path: below `/openapi/v3`; empty for the index.
  func version3(at path: String) -> JSONValue? {
    guard path.isEmpty else { return groupVersions.first { $0.path == path }.map(Self.document) }
    var index: JSONValue = [:]
    for served in groupVersions { index[at: "paths", served.path, "serverRelativeURL"] = "/openapi/v3/\(served.path)" }
    return index
  }

  private static func document(_ served: GroupVersion) -> JSONValue {
    var document: JSONValue = [
      "openapi": "3.0.0", "info": ["title": "mesh-node", "version": .string(served.version)], "paths": [:],
    ]
    let parameters = writeParameters.map { ["name": .string($0), "in": "query", "schema": ["type": "string"]] as JSONValue }
    for resource in served.resources {
      let kind = resource.groupVersionKind(served.version)
      var operation: JSONValue = [kindExtension: kind, "responses": ["200": ["description": "OK"]]]
      let path = path(of: resource, in: served)
      if resource.verbs.contains(.get) { document[at: "paths", path, "get"] = operation }
      if resource.verbs.contains(.patch) {
        operation[at: "parameters"] = .array(parameters)
        // If strategic merge patch were listed, kubectl would look for merge keys here instead of using its own.
        for type in [PatchType.json, .merge, .apply] { operation[at: "requestBody", "content", type.rawValue] = .object([:]) }
        document[at: "paths", path, "patch"] = operation
      }
      var schema = resource.schemas[served.version]?.json ?? builtInSchema(resource)
      schema[at: kindExtension] = .array([kind])
      let name = served.group.split(separator: ".").reversed().map(String.init) + [served.version, resource.kind]
      document[at: "components", "schemas", name.joined(separator: ".")] = schema
    }
    return document
  }

  static func builtInSchema(_ resource: Resource) -> JSONValue {
    let description =
      switch resource.storage {
      case .configuration:
        "Configures the mesh. The server validates it; docs/reference/fields.md of mesh-node lists the fields."
      case .auxiliary: "Stored for controllers; it does not configure the mesh."
      case .inert(let kind): "Kept as an inert record: \(kind.consequence)."
      case .view: "A read-only view of the mesh's nodes and workloads."
      case .review: "Asks who the user is, or what the user may do."
      }
    let open: JSONValue = ["type": "object", "x-kubernetes-preserve-unknown-fields": true]
    var schema = open
    schema[at: "description"] = .string(description)
    schema[at: "properties"] = .object(["apiVersion": ["type": "string"], "kind": ["type": "string"], "metadata": open])
    if resource.isExtension { schema[at: "properties", "spec"] = open }
    return schema
  }

  // MARK: Version 2

  /// Field numbers of gnostic's OpenAPIv2.proto.
  private enum Field {
    static let swagger = 1
    static let paths = 8
    static let path = 2
    static let patch = 8
    static let name = 1
    static let value = 2
    static let yaml = 2
    static let parameters = 8
    static let vendorExtension = 13
    static let parameter = 1
    static let nonBodyParameter = 2
    static let queryParameter = 3
    static let location = 2
    static let parameterName = 4
  }

  /// The OpenAPI v2 document as protobuf, with paths but no schema definitions.
  var version2: [UInt8] {
    var document = ProtobufWriter()
    document.write(Field.swagger, "2.0")
    document.write(Field.paths) { paths in
      for served in groupVersions {
        for resource in served.resources where resource.verbs.contains(.patch) {
          paths.write(Field.path) { entry in
            entry.write(Field.name, Self.path(of: resource, in: served))
            entry.write(Field.value) { $0.write(Field.patch, Self.operation(resource.groupVersionKind(served.version))) }
          }
        }
      }
    }
    return document.bytes
  }

  private static func operation(_ kind: JSONValue) -> [UInt8] {
    var operation = ProtobufWriter()
    for name in writeParameters {
      let starts = [Field.parameters, Field.parameter, Field.nonBodyParameter, Field.queryParameter].map { operation.open($0) }
      operation.write(Field.location, "query")
      operation.write(Field.parameterName, name)
      for start in starts.reversed() { operation.close(start) }
    }
    operation.write(Field.vendorExtension) { entry in
      entry.write(Field.name, kindExtension)
      entry.write(Field.value) { $0.write(Field.yaml, kind.text) }
    }
    return operation.bytes
  }
}
