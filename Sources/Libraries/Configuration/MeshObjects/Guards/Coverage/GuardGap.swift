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

  /// - Parameter isRefused: whether `apply` refuses to bring the gap about, as it does for every open one.
  init(
    _ effect: Effect, of key: ObjectKey, code: String, at path: FieldPath, _ reason: String, hint: String?,
    severity: Finding.Severity = .warning, isRefused: Bool = false
  ) {
    self.key = key
    self.effect = effect
    var finding = Finding(severity: severity, code: code, object: key.description, path: path, reason: reason, hint: hint)
    finding.sparesStored = isRefused || effect == .open
    self.finding = finding
  }

  /// The reason with the remedy.
  public var text: String { finding.reason + (finding.hint.map { "; \($0)" } ?? "") }

  func finding(in source: String, _ document: YAMLNode?) -> Finding {
    var placed = Finding(
      severity: finding.severity, code: finding.code, source: source, position: document?.position(of: finding.path),
      object: finding.object, path: finding.path, reason: finding.reason, hint: finding.hint)
    placed.sparesStored = finding.sparesStored
    return placed
  }
}
