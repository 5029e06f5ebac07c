import HTTPCodec
import MeshObjects
import Primitives

/// A request for objects: `/apis/GROUP/VERSION[/namespaces/NAMESPACE]/RESOURCE[/NAME[/status]]`.
struct ResourceRequest: Sendable {
  let http: HTTPRequest
  let resource: Resource
  let version: String
  /// Nil for all namespaces, or for a cluster-scoped resource.
  let namespace: String?
  let name: String?
  let isStatus: Bool
  let verb: Verb
  let query: Query

  struct Query {
    private var values: [String: String] = [:]

    init(_ text: String?) {
      for pair in (text ?? "").split(separator: "&") {
        let parts = pair.split(separator: "=", maxSplits: 1).map {
          String(decoding: PercentEscape.decoded($0.utf8, isForm: true), as: UTF8.self)
        }
        if parts.count == 2, values[parts[0]] == nil { values[parts[0]] = parts[1] }
      }
    }

    /// Returns nil if the parameter is absent or empty.
    subscript(name: String) -> String? { values[name] }

    /// Python clients write `True`.
    func flag(_ name: String) -> Bool { values[name].map { $0 != "0" && $0.lowercased() != "false" } ?? false }
  }

  /// Nil for paths that name no resource, such as those of discovery.
  init?(_ http: HTTPRequest, in catalog: Catalog) throws {
    var rest = http.path.split(separator: "/").map { String(decoding: PercentEscape.decoded($0.utf8), as: UTF8.self) }[...]
    guard let root = rest.popFirst(), root == "api" || root == "apis" else { return nil }
    // The core group lies below `/api`, and has no name.
    guard let group = root == "api" ? "" : rest.popFirst(), let version = rest.popFirst(), !rest.isEmpty else { return nil }
    let hasNamespace = rest.first == "namespaces" && rest.count > 2
    if hasNamespace { rest.removeFirst() }
    namespace = hasNamespace ? rest.removeFirst() : nil
    guard let resource = catalog.resource(group: group, plural: rest.removeFirst()), resource.versions.contains(version)
    else { throw StatusError.unknownPath }
    let name = rest.popFirst()
    let query = Query(http.query)
    let verb = try Self.verb(http.method, hasName: name != nil, isWatch: query.flag("watch"))
    let spansNamespaces = !hasNamespace && name == nil && Verb.reading.contains(verb)
    guard resource.isNamespaced == hasNamespace || spansNamespaces else { throw StatusError.unknownPath }
    isStatus = rest == ["status"] && resource.hasStatusSubresource
    if !isStatus, let subresource = rest.first {
      let reason =
        resource.storage == .view || resource.podSpecPath != nil
        ? ": workloads are processes of their hosts, not containers" : ""
      throw StatusError(.notFound, "mesh-node has no \(resource.plural)/\(subresource)\(reason)")
    }
    self.http = http
    self.resource = resource
    self.version = version
    self.name = name
    self.verb = verb
    self.query = query
    guard (isStatus ? Resource.statusVerbs : resource.verbs).contains(verb) else {
      let reason = resource.storage == .view ? ": they are a read-only view of the mesh; \(MeshView.advice)" : ""
      throw StatusError(.methodNotAllowed, "cannot \(verb.rawValue) \(resource.qualifiedName)\(reason)")
    }
  }

  private static func verb(_ method: String, hasName: Bool, isWatch: Bool) throws -> Verb {
    switch (method, hasName) {
    case ("GET", _) where isWatch: .watch
    case ("GET", _): hasName ? .get : .list
    case ("POST", false): .create
    case ("PUT", true): .update
    case ("PATCH", true): .patch
    case ("DELETE", _): hasName ? .delete : .deleteCollection
    default: throw StatusError(.methodNotAllowed, "this path does not take \(method)")
    }
  }

  var isApply: Bool { verb == .patch && contentType == PatchType.apply.rawValue }
  var hasBody: Bool { !http.body.isEmpty }
  /// The product name from the `User-Agent` header.
  var userAgent: String { String((http.header("user-agent") ?? "unknown").prefix { $0 != "/" }) }
  /// Helm refuses to install over an object that is not its own, and waits for an uninstalled one to go. So it is not shown the
  /// objects that are only implied.
  func hides(_ object: APIObject) -> Bool { hidesImplied && object.isView }
  var hidesImplied: Bool { resource.view?.isImplied == true && userAgent == "Helm" }
  var apiVersion: String { resource.apiVersion(version) }
  var objectName: ObjectName { ObjectName(namespace: namespace ?? "", name: name ?? "") }

  /// The media type without parameters. The Python client omits the header when it sends JSON.
  var contentType: String {
    http.header("content-type").map { $0.prefix { $0 != ";" && $0 != " " }.lowercased() } ?? "application/json"
  }

  func body() throws -> JSONValue {
    switch contentType {
    case ProtobufBody.contentType: return try ProtobufBody.decode(http.body)
    case "application/yaml", PatchType.apply.rawValue:
      let (documents, error) = YAMLParser.parse(http.body)
      if let error { throw StatusError(.badRequest, "the body, line \(error.position.line): \(error.reason)") }
      guard documents.count == 1, let value = JSONValue(documents[0]) else {
        throw StatusError(.badRequest, "the body must be one YAML document that JSON can express")
      }
      return value
    case let type where type == "application/json" || PatchType(rawValue: type) != nil:
      do { return try JSONValue(parsing: http.body, limits: KubernetesLimits.body) } catch {
        throw StatusError(.badRequest, "the body is \(error)")
      }
    default: throw StatusError(.unsupportedMediaType, "cannot read \(contentType); send application/json")
    }
  }

  /// - Parameter options: the body of a deletion.
  func isDryRun(options: JSONValue = [:]) throws -> Bool {
    let values = [query["dryRun"]].compactMap(\.self) + (options["dryRun"].map { $0.array ?? [$0] } ?? []).map(\.plainText)
    guard values.allSatisfy({ $0 == "All" }) else { throw StatusError(.badRequest, "dryRun must be All") }
    return !values.isEmpty
  }
}
