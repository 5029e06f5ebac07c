/// A diagnostic about a configuration file, with its location, reason and suggested fix.
public struct Finding: Hashable, Sendable, CustomStringConvertible {
  public enum Severity: String, Hashable, Sendable, Codable, Comparable {
    case info, warning, error
    private var rank: Int {
      switch self {
      case .info: 0
      case .warning: 1
      case .error: 2
      }
    }
    public static func < (a: Severity, b: Severity) -> Bool { a.rank < b.rank }
  }

  public var severity: Severity
  /// Istio's analyzer code (`IST0106`), or ours (`MESH0001`: accepted, not enforced).
  public var code: String
  /// Name of the source; empty when the finding is about the whole configuration.
  public var source: String
  /// 1-based; 0 when unknown.
  public var line: Int
  public var column: Int
  /// `VirtualService default/reviews`, or empty.
  public var object: String
  /// `spec.http[0].route[0].weight`, or the root.
  public var path: FieldPath
  public var reason: String
  public var hint: String?
  /// The hosts whose traffic the finding affects, if any, in lower case.
  public var hosts: [String] = []
  /// The rule is newer than some stored objects. It refuses a new or changed object, and only warns of an unchanged one.
  public var sparesStored = false
  /// The namespace whose annotation can declare that something else enforces the object.
  var waivingNamespace: String?
  /// The Gateway or ListenerSet that loses a listener by the change.
  public var displaced: ObjectKey?

  public init(
    severity: Severity, code: String, source: String = "", position: SourcePosition? = nil, object: String = "",
    path: FieldPath = .root, reason: String, hint: String? = nil, hosts: [String] = []
  ) {
    self.severity = severity
    self.code = code
    self.source = source
    self.line = position?.line ?? 0
    self.column = position?.column ?? 0
    self.object = object
    self.path = path
    self.reason = reason
    self.hint = hint
    self.hosts = hosts
  }

  /// `file:3:5: error [IST0106] VirtualService default/reviews spec.http: reason; hint`
  public var description: String {
    var text = ""
    if !source.isEmpty { text += line > 0 ? "\(source):\(line):\(column): " : "\(source): " }
    text += "\(severity.rawValue) [\(code)]"
    if !object.isEmpty { text += " \(object)" }
    if !path.isEmpty { text += " \(path)" }
    text += ": \(reason)"
    if let hint { text += "; \(hint)" }
    return text
  }
}

/// Only the user-visible fields are sent between nodes.
extension Finding: Codable {
  private enum CodingKeys: String, CodingKey {
    case severity, code, source, line, column, object, path, reason, hint, displaced
  }
}

extension Sequence where Element == Finding {
  public var hasErrors: Bool { contains { $0.severity == .error } }
}
