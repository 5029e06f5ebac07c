import HTTPCodec
import Primitives

/// Writes objects in the form that `Accept` asks for: whole, as a table, or their metadata alone.
struct Representation: Sendable {
  private enum Form {
    case whole, table, metadata
  }

  private static let metaVersion = "meta.k8s.io/v1"
  private static let metadataKind = "PartialObjectMetadata"

  private let form: Form
  private let resource: Resource
  private let apiVersion: String
  /// The `object` of a table's row.
  private let rowForm: Form?

  init(_ request: ResourceRequest) throws {
    guard let form = (request.http.header("accept") ?? "*/*").split(separator: ",").compactMap(Self.form).first else {
      throw StatusError(.notAcceptable, "responses are application/json")
    }
    self.form = form
    resource = request.resource
    apiVersion = request.apiVersion
    rowForm =
      switch request.query["includeObject"] {
      case "None": nil
      case "Object": .whole
      default: .metadata
      }
  }

  private static func form(of mediaRange: Substring) -> Form? {
    let parts = mediaRange.split { $0 == ";" || $0 == " " }
    guard let type = parts.first, ["application/json", "application/*", "*/*"].contains(type) else { return nil }
    guard let kind = parts.first(where: { $0.hasPrefix("as=") }) else { return .whole }
    guard parts.contains("v=v1") else { return nil }
    if kind == "as=Table" { return .table }
    return kind.hasPrefix("as=\(metadataKind)") ? .metadata : nil
  }

  /// - Parameter hasColumns: whether a table includes its column definitions. A watch sends them only with its first event.
  func single(_ object: APIObject, at now: Int64, hasColumns: Bool = true) -> [UInt8] {
    if form == .table { return list([object], version: object.version, at: now, hasColumns: hasColumns) }
    var bytes: [UInt8] = []
    append(object, as: form, at: now, to: &bytes)
    return bytes
  }

  func list(_ objects: [APIObject], version: ResourceVersion, at now: Int64, hasColumns: Bool = true) -> [UInt8] {
    var head = head(version, kindSuffix: form == .table ? "" : "List")
    if form == .table, hasColumns {
      var name = Column(name: "Name") { _ in nil }.definition
      name[at: "format"] = "name"
      head[at: "columnDefinitions"] = .array([name] + resource.columns.map(\.definition))
    }
    // Reopen the head by dropping its closing brace, so that the objects' cached JSON can be appended without parsing it.
    var bytes = Array(head.text.dropLast())
    bytes += (form == .table ? #","rows":["# : #","items":["#).utf8
    for (index, object) in objects.enumerated() {
      if index > 0 { bytes.append(UInt8(ascii: ",")) }
      append(object, as: form, at: now, to: &bytes)
    }
    bytes += "]}".utf8
    return bytes
  }

  func bookmark(_ version: ResourceVersion, endsInitialEvents: Bool) -> [UInt8] {
    var object = head(version, kindSuffix: "")
    if endsInitialEvents { object[annotation: "k8s.io/initial-events-end"] = "true" }
    return object.text
  }

  private func head(_ version: ResourceVersion, kindSuffix: String) -> JSONValue {
    let kind = if form == .whole { resource.kind } else if form == .table { "Table" } else { Self.metadataKind }
    return [
      "apiVersion": .string(form == .whole ? apiVersion : Self.metaVersion), "kind": .string(kind + kindSuffix),
      "metadata": ["resourceVersion": version.json],
    ]
  }

  private func append(_ object: APIObject, as form: Form, at now: Int64, to bytes: inout [UInt8]) {
    switch form {
    case .whole:
      bytes += #"{"apiVersion":"\#(apiVersion)","metadata":"#.utf8
      bytes += object.metadataText
      bytes.append(UInt8(ascii: ","))
      bytes += object.otherMembersText
    case .metadata:
      bytes += #"{"apiVersion":"\#(Self.metaVersion)","kind":"\#(Self.metadataKind)","metadata":"#.utf8
      bytes += object.metadataText
    case .table:
      bytes += #"{"cells":"#.utf8
      bytes += JSONValue.array([.string(object.name.name)] + resource.columns.map { $0.cell(of: object.json, at: now) }).text
      if let rowForm {
        bytes += #","object":"#.utf8
        append(object, as: rowForm, at: now, to: &bytes)
      }
    }
    bytes.append(UInt8(ascii: "}"))
  }
}
