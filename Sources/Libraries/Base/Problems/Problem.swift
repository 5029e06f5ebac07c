/// Something that is wrong now, or worth knowing. `status`, `check`, `top`, the dashboard, readiness and `mesh_problems` show these.
public struct Problem: Sendable, Hashable, Codable {
  public enum Severity: String, Sendable, Codable, CaseIterable, Comparable {
    /// Only `status` and `check` mention it.
    case info
    /// Calls work, but are at risk.
    case warning
    /// Calls fail, or an access control has no effect.
    case error
    /// The node cannot carry traffic.
    case notReady = "not_ready"

    public static func < (a: Severity, b: Severity) -> Bool {
      allCases.firstIndex(of: a) ?? 0 < allCases.firstIndex(of: b) ?? 0
    }

    /// A later version may have further ones.
    public init(from decoder: any Decoder) throws {
      self = Severity(rawValue: try decoder.singleValueContainer().decode(String.self)) ?? .warning
    }
  }

  /// Says which node reports a problem to `top`, so that it appears once.
  public enum Scope: String, Sendable, Codable {
    /// The node that has it.
    case node
    /// All nodes see it, and one of them reports it.
    case cluster
    /// None: it is a part of every start and stop, or `top` finds its cause by itself.
    case local

    public init(from decoder: any Decoder) throws {
      self = Scope(rawValue: try decoder.singleValueContainer().decode(String.self)) ?? .node
    }
  }

  public var code: Code
  public var severity: Severity
  public var scope: Scope
  /// A sentence without a full stop.
  public var text: String
  /// Nil where the sentence already says what to do.
  public var remedy: String?

  /// The code supplies the severity and the remedy, unless they are given.
  public init(_ code: Code, _ text: String, severity: Severity? = nil, scope: Scope = .node, remedy: String? = nil) {
    self.code = code
    self.text = text
    self.severity = severity ?? code.entry.severity
    self.scope = scope
    self.remedy = remedy ?? code.entry.remedy
  }

  /// For a sentence that says what to do, of a code whose others do not.
  public var withoutRemedy: Problem {
    var problem = self
    problem.remedy = nil
    return problem
  }

  /// - Parameter isReporter: this node reports the problems of the whole cluster.
  public func isReported(byReporter isReporter: Bool) -> Bool {
    severity > .info && (scope == .node || scope == .cluster && isReporter)
  }
}
