/// A named piece of configuration text: a file, or a request body.
public struct ConfigSource: Hashable, Sendable {
  public let name: String
  public let bytes: [UInt8]
  public init(name: String, bytes: [UInt8]) {
    self.name = name
    self.bytes = bytes
  }
  public init(name: String, text: String) { self.init(name: name, bytes: Array(text.utf8)) }
}

/// Between nodes, and on the admin socket, the text is a string.
extension ConfigSource: Codable {
  private enum CodingKeys: String, CodingKey { case name, text }

  public func encode(to encoder: any Encoder) throws {
    var container = encoder.container(keyedBy: CodingKeys.self)
    try container.encode(name, forKey: .name)
    try container.encode(String(decoding: bytes, as: UTF8.self), forKey: .text)
  }

  public init(from decoder: any Decoder) throws {
    let container = try decoder.container(keyedBy: CodingKeys.self)
    self.init(name: try container.decode(String.self, forKey: .name), text: try container.decode(String.self, forKey: .text))
  }
}

/// A document that was read and left out.
public struct SkippedDocument: Hashable, Sendable {
  public let source: String
  public let position: SourcePosition
  public let kind: String
  /// The document's namespace, or the default namespace if it has none.
  public let namespace: String
  public let name: String
  /// Whether the document configures Istio or restricts access, so that skipping it may matter to the user.
  public let isMesh: Bool
}

/// The parsed sources: their objects in order, the skipped documents and all findings.
public struct ChangeSet: Sendable {
  /// The objects, with unique keys. A later document with a duplicate key is an error.
  public private(set) var objects: [MeshObject] = []
  public private(set) var skipped: [SkippedDocument] = []
  /// In the order of sources and lines.
  public private(set) var findings: [Finding] = []
  public var hasErrors: Bool { findings.hasErrors }
  private(set) var places: [ObjectKey: Place] = [:]
  private var remarks = 0
  private var unreadKeyLists: Int = 0

  /// An object's location in its source.
  struct Place: Sendable {
    let source: String
    let document: YAMLNode
  }

  /// Parses and checks sources. Nothing throws: every problem of every source is a finding.
  ///
  /// - Parameters:
  ///   - defaultNamespace: the namespace for objects that name none.
  ///   - isFixed: whether objects that name another namespace are errors, as with kubectl's `--namespace`.
  ///   - areStored: whether the sources show stored objects, whose regular expressions were not of one change.
  ///   - isAbandoned: asked now and then. Once it is true, the reading ends with an error.
  public init(
    _ sources: [ConfigSource], defaultNamespace: String = "default", isFixed: Bool = false, areStored: Bool = false,
    isAbandoned: @escaping @Sendable () -> Bool = { false }
  ) {
    var bytes = 0
    var patterns = PatternBudget(isOfStored: areStored, isAbandoned: isAbandoned)
    for source in sources {
      let objectsBefore = objects.count
      var decoder = DocumentDecoder(source: source.name, defaultNamespace: defaultNamespace, isNamespaceFixed: isFixed)
      decoder.patterns = patterns
      add(source, &decoder)
      if !areStored { patterns = decoder.patterns }
      if isAbandoned() {
        findings.append(Finding(severity: .error, code: Finding.Code.schema, source: source.name, reason: "not read in time"))
        break
      }
      bytes += objects[objectsBefore...].sum(\.canonical.count)
      guard bytes > ConfigLimits.changeBytesMax else { continue }
      findings.append(
        Finding(
          severity: .error, code: Finding.Code.schema, source: source.name,
          reason: "the objects so far have more than \(ConfigLimits.changeBytesMax) bytes", hint: "no further source was read"))
      break
    }
    // Whether an unenforced access control is an error depends on which controller serves the object's class.
    let classes = objects.filter { !$0.key.kind.isNamespaced || $0.key == AdoptedClasses.key }
    findings = GuardAdmission.findings(findings, of: objects) { key in classes.first { $0.key == key } }
  }

  /// The findings with the severities that `apply` gives them over the `stored` objects.
  public func findings(over stored: [MeshObject]) -> [Finding] {
    let before: [ObjectKey: MeshObject] = Dictionary(stored.map { ($0.key, $0) }) { first, _ in first }
    let after: [ObjectKey: MeshObject] = before.merging(objects.map { ($0.key, $0) }) { $1 }
    return GuardAdmission.findings(
      GuardAdmission.findings(findings, of: objects) { after[$0] },
      sparing: GuardAdmission.unchanged(among: objects) { before[$0] })
  }

  /// Creates a change set from one already parsed document.
  init(_ document: YAMLNode, source: String, defaultNamespace: String) {
    var decoder = DocumentDecoder(source: source, defaultNamespace: defaultNamespace)
    switch decoder.decode(document) {
    case .object(let object): add(object, document, source)
    case .skipped(let document): skipped.append(document)
    case .refused: break
    }
    keep(decoder.findings)
  }

  private mutating func add(_ source: ConfigSource, _ decoder: inout DocumentDecoder) {
    let (documents, error) = YAMLParser.parse(source.bytes)
    var errors = 0
    for document in Self.expandLists(documents) where !decoder.patterns.isAbandoned() {
      let findingsBefore = decoder.findings.count
      let outcome = decoder.decode(document)
      if case .object(let object) = outcome { add(object, document, source.name) }
      if case .skipped(let skippedDocument) = outcome {
        skipped.append(skippedDocument)
        if let scope = GatewayScope(setBy: DocumentTree(document)) { add(scope, setBy: skippedDocument, &decoder) }
      }
      // Errors that may later be dropped or tolerated do not count towards the limit that stops the reading.
      errors += decoder.findings[findingsBefore...].count {
        $0.severity == .error && $0.code != Finding.Code.unenforcedGuard && !$0.sparesStored
      }
      if errors >= ConfigLimits.findingsMax {
        keep(decoder.findings)
        findings.append(Self.tooMany(errors, in: source.name, at: document.position))
        return
      }
    }
    keep(decoder.findings)
    if let error {
      findings.append(
        Finding(
          severity: .error, code: Finding.Code.schema, source: source.name, position: error.position,
          reason: error.reason, hint: "nothing after this line was read"))
    }
  }

  /// Keeps the namespace scope of Gateway selectors from a skipped Istio installation document, as it isolates tenants.
  private mutating func add(_ scope: GatewayScope, setBy document: SkippedDocument, _ decoder: inout DocumentDecoder) {
    let key = GatewayScope.key
    func note(_ reason: String, hint: String) {
      findings.append(
        Finding(
          severity: .warning, code: Finding.Code.notEnforced, source: document.source, position: document.position,
          reason: "\(GatewayScope.variable) \(reason)", hint: hint))
    }
    if decoder.isNamespaceFixed, decoder.defaultNamespace != key.namespace {
      return note("is a setting of the whole mesh, and is left out", hint: "apply this document without --namespace")
    }
    if let earlier = objects.first(where: { $0.key == key }) {
      if GatewayScope(earlier).isOwnNamespace == scope.isOwnNamespace { return }
      return note("contradicts an earlier document, and is left out", hint: "the mesh has one scope for all Gateways")
    }
    let map = scope.configMap
    if case .object(let object) = decoder.decode(map) { add(object, map, document.source) }
  }

  /// Keeps every finding that may refuse the change, and warnings and remarks up to their limit.
  private mutating func keep(_ more: [Finding]) {
    for finding in more {
      if finding.listsUnreadKeys {
        // A chart has these on every object, and they must not crowd out a warning.
        unreadKeyLists += 1
        if unreadKeyLists > ConfigLimits.remarksMax { continue }
      } else if finding.severity != .error, !finding.sparesStored {
        remarks += 1
        if remarks == ConfigLimits.remarksMax {
          findings.append(
            Finding(
              severity: .info, code: Finding.Code.skipped, source: finding.source,
              reason: "more than \(ConfigLimits.remarksMax) warnings: the rest is left out"))
        }
        if remarks >= ConfigLimits.remarksMax { continue }
      }
      findings.append(finding)
    }
  }

  private static func tooMany(_ errors: Int, in source: String, at position: SourcePosition) -> Finding {
    Finding(
      severity: .error, code: Finding.Code.schema, source: source, position: position, reason: "\(errors) errors so far",
      hint: "nothing after this document was read")
  }

  private mutating func add(_ object: MeshObject, _ document: YAMLNode, _ source: String) {
    if let earlier = places[object.key] {
      let line = earlier.document.position.line
      findings.append(
        Finding(
          severity: .error, code: Finding.Code.schema, source: source, position: document.position,
          object: object.key.description, reason: "written twice: also at \(earlier.source):\(line)", hint: "remove one of them"
        ))
      return
    }
    places[object.key] = Place(source: source, document: document)
    objects.append(object)
  }

  private static func isList(_ kind: String) -> Bool {
    if kind == "List" { return true }
    return kind.hasSuffix("List") && ObjectKind.allCases.contains { $0.documentKind == kind.dropLast("List".utf8.count) }
  }

  /// Replaces `List` kinds (kubectl's output) with their items, one level.
  static func expandLists(_ documents: [YAMLNode]) -> [YAMLNode] {
    var result: [YAMLNode] = []
    for document in documents {
      if case .string(let kind)? = document["kind"]?.value, isList(kind),
        case .sequence(let items)? = document["items"]?.value
      {
        result += items.filter { !$0.isNull }
      } else {
        result.append(document)
      }
    }
    return result
  }

}
