/// Collects every finding about one document, resolving field paths to lines.
struct Report {
  let source: String
  let document: YAMLNode
  /// `VirtualService default/reviews`, as soon as it is known.
  var object = ""
  private(set) var findings: [Finding] = []
  /// The document was accepted before, perhaps by a version that refused less.
  let isStored: Bool
  /// Of the regular expressions read so far, with those of earlier documents of the source.
  var patternInstructions = 0
  /// The text is read by Protobuf's JSON mapping, in which `max_path_tag_length` is `maxPathTagLength`, and Istio
  /// passes over unknown fields.
  var isProtobufJSON = false

  init(source: String, document: YAMLNode, isStored: Bool = false) {
    self.source = source
    self.document = document
    self.isStored = isStored
  }

  var hasErrors: Bool { findings.hasErrors }
  /// Whether further findings are left out.
  var isFull: Bool { findings.count >= ConfigLimits.findingsMax }

  mutating func error(_ path: FieldPath, _ reason: String, hint: String? = nil, code: String = Finding.Code.schema) {
    add(.error, code, path, reason, hint)
  }
  /// Refuses what is applied, and keeps what is stored already.
  mutating func errorUnlessStored(_ path: FieldPath, _ reason: String, hint: String?) {
    if isStored { warning(path, reason, hint: hint) } else { error(path, reason, hint: hint) }
  }
  /// An error with which the object is still decoded: see `Finding.sparesStored`.
  mutating func errorSparingStored(_ path: FieldPath, _ reason: String) {
    var finding = Finding(
      severity: .error, code: Finding.Code.schema, source: source, position: document.position(of: path), object: object,
      path: path, reason: reason)
    finding.sparesStored = true
    findings.append(finding)
  }
  mutating func warning(_ path: FieldPath, _ reason: String, hint: String? = nil, code: String = Finding.Code.schemaWarning) {
    add(.warning, code, path, reason, hint)
  }
  /// Makes warnings of the errors in a stored document, from one finding on; true where there were some.
  mutating func forgiveStored(from first: Int) -> Bool {
    guard isStored else { return false }
    let errors = findings.indices.dropFirst(first).filter { findings[$0].severity == .error }
    for index in errors { findings[index].severity = .warning }
    return !errors.isEmpty
  }
  mutating func deprecated(_ path: FieldPath, use replacement: String) {
    add(.warning, Finding.Code.deprecated, path, "deprecated", "use \(replacement)")
  }
  /// The field is kept but nothing acts on it.
  mutating func notEnforced(_ path: FieldPath, _ consequence: String) {
    add(.warning, Finding.Code.notEnforced, path, "accepted, not enforced: \(consequence)", nil)
  }
  /// Also in a full report: no number of warnings may let it through.
  mutating func refuse(_ unenforced: UnenforcedGuard) {
    findings.append(
      Finding(
        severity: .error, code: Finding.Code.unenforcedGuard, source: source, position: document.position(of: unenforced.path),
        object: object, path: unenforced.path, reason: unenforced.reason, hint: unenforced.hint))
  }
  mutating func info(_ path: FieldPath, _ reason: String, code: String) { add(.info, code, path, reason, nil) }

  private mutating func add(
    _ severity: Finding.Severity, _ code: String, _ path: FieldPath, _ reason: String, _ hint: String?
  ) {
    guard !isFull else { return }
    findings.append(
      Finding(
        severity: severity, code: code, source: source, position: document.position(of: path), object: object,
        path: path, reason: reason, hint: hint))
  }
}
