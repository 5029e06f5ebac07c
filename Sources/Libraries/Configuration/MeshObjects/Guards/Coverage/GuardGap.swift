/// A case in which an access control protects less than it appears to. `apply`, `get`, `analyze` and `status` report these.
public struct GuardGap: Hashable, Sendable {
  public enum Effect: Hashable, Sendable {
    /// The access control, or one of its targets, matches nothing.
    case unattached
    /// Some of the traffic that the access control selects passes unchecked.
    case open
    /// The access control is enforced, but with a caveat that only `apply` and `analyze` report.
    case remark
  }

  public let key: ObjectKey
  public let effect: Effect
  public let finding: Finding

  init(
    _ effect: Effect, of key: ObjectKey, code: String, at path: FieldPath, _ reason: String, hint: String?,
    severity: Finding.Severity = .warning
  ) {
    self.key = key
    self.effect = effect
    finding = Finding(severity: severity, code: code, object: key.description, path: path, reason: reason, hint: hint)
  }

  /// The reason with the remedy.
  public var text: String { finding.reason + (finding.hint.map { "; \($0)" } ?? "") }

  func finding(in source: String, _ document: YAMLNode?) -> Finding {
    Finding(
      severity: finding.severity, code: finding.code, source: source, position: document?.position(of: finding.path),
      object: finding.object, path: finding.path, reason: finding.reason, hint: finding.hint)
  }
}
