/// The outcome of a change for one object, as shown to users and sent between nodes.
public struct ObjectChange: Codable, Sendable, Hashable {
  public enum Action: String, Sendable, Hashable {
    case created, configured, unchanged, deleted, skipped

    public init(_ planned: Plan.Action) {
      switch planned {
      case .created: self = .created
      case .updated: self = .configured
      case .unchanged: self = .unchanged
      case .deleted: self = .deleted
      }
    }
  }

  public var kind: String
  public var namespace: String
  public var name: String
  /// The raw value of an `Action`. It is text, so that the answer of a newer node can be read and shown.
  public var action: String
  /// A line diff, with `--dry-run`; or why the document was skipped.
  public var detail: String?

  /// Nil for an action that only a newer node knows.
  public var knownAction: Action? { Action(rawValue: action) }

  public init(kind: String, namespace: String, name: String, action: Action, detail: String? = nil) {
    self.init(kind: kind, namespace: namespace, name: name, action: action.rawValue, detail: detail)
  }

  public init(kind: String, namespace: String, name: String, action: String, detail: String? = nil) {
    self.kind = kind
    self.namespace = namespace
    self.name = name
    self.action = action
    self.detail = detail
  }

  public init(_ change: Plan.Change, showsDifference: Bool) {
    let detail = showsDifference && !change.difference.isEmpty ? change.difference.joined(separator: "\n") : nil
    self.init(
      kind: change.key.kind.rawValue, namespace: change.key.namespace, name: change.key.name,
      action: Action(change.action), detail: detail)
  }

  public init(_ skipped: SkippedDocument) {
    let reason = skipped.isMesh ? "this version does nothing with it" : "it does not configure the mesh"
    self.init(
      kind: skipped.kind, namespace: skipped.namespace, name: skipped.name, action: .skipped,
      detail: "\(reason) (\(skipped.source):\(skipped.position.line))")
  }
}
