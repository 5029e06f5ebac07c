/// Collects every finding about one document, resolving field paths to lines.
struct Report {
  let source: String
  let document: YAMLNode
  /// `VirtualService default/reviews`, as soon as it is known.
  var object = ""
  private(set) var findings: [Finding] = []
  /// Whether the document is already stored, and so may have been accepted by a less strict version.
  let isStored: Bool
  /// The cost of the regular expressions read so far, including the change's earlier documents.
  var patterns = PatternBudget()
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
  /// Reports an error for a newly applied object, but tolerates it in a stored one.
  mutating func errorUnlessStored(_ path: FieldPath, _ reason: String, hint: String?) {
    if isStored { warning(path, reason, hint: hint) } else { error(path, reason, hint: hint) }
  }
  /// Reports an error that still lets a stored object be decoded, reapplied unchanged or deleted (`Finding.sparesStored`).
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
  /// Downgrades a stored document's errors to warnings, starting at index `first`. Returns whether there were any.
  mutating func forgiveStored(from first: Int) -> Bool {
    guard isStored else { return false }
    let errors = findings.indices.dropFirst(first).filter { findings[$0].severity == .error }
    for index in errors { findings[index].severity = .warning }
    return !errors.isEmpty
  }
  mutating func deprecated(_ path: FieldPath, use replacement: String) {
    add(.warning, Finding.Code.deprecated, path, "deprecated", "use \(replacement)")
  }
  /// Reports that a field is accepted but has no effect.
  mutating func notEnforced(_ path: FieldPath, _ consequence: String) {
    add(.warning, Finding.Code.notEnforced, path, "accepted, not enforced: \(consequence)", nil)
  }
  /// Notes an Istio-internal setting without effect. It is not a warning, since Istio's installer writes some into every mesh.
  mutating func idle(_ path: FieldPath) {
    info(path, "\(path.name?.prefix(120) ?? "") has no effect here", code: Finding.Code.notEnforced)
  }

  /// Warns of a restriction that has no effect. `GuardAdmission` refuses the object if it is new or changed, unless it is
  /// annotated as enforced elsewhere. A full report takes it too, so that other warnings cannot hide it.
  mutating func refuseNew(_ path: FieldPath, _ reason: String, hint: String?, code: String, waivedBy namespace: String? = nil) {
    var finding = Finding(
      severity: .warning, code: code, source: source, position: document.position(of: path), object: object, path: path,
      reason: reason, hint: hint)
    finding.sparesStored = !UnenforcedGuard.isWaived(in: DocumentTree(document))
    finding.waivingNamespace = namespace
    findings.append(finding)
  }

  mutating func dropped(_ path: FieldPath, _ reason: String, hint: String, isRefused: Bool) {
    let text: String = "an access control is dropped: \(reason)"
    guard isRefused else { return warning(path, text, hint: hint, code: Finding.Code.droppedGuard) }
    refuseNew(path, text, hint: "\(hint); \(UnenforcedGuard.waiverHint)", code: Finding.Code.droppedGuard)
  }

  /// Reports an access control that the mesh cannot enforce, even if the report is full, so warnings cannot hide it.
  mutating func refuse(_ unenforced: UnenforcedGuard) {
    findings.append(
      Finding(
        severity: .error, code: Finding.Code.unenforcedGuard, source: source, position: document.position(of: unenforced.path),
        object: object, path: unenforced.path, reason: unenforced.reason, hint: unenforced.hint))
  }
  /// Adds an informational finding. These may fill only half of the report, so that they cannot crowd out errors.
  mutating func info(_ path: FieldPath, _ reason: String, code: String) {
    if findings.count < ConfigLimits.findingsMax / 2 { add(.info, code, path, reason, nil) }
  }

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
