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
      (allCases.firstIndex(of: a) ?? 0) < (allCases.firstIndex(of: b) ?? 0)
    }

    /// Tolerates unknown severities from newer versions.
    public init(from decoder: any Decoder) throws {
      self = Severity(rawValue: try decoder.singleValueContainer().decode(String.self)) ?? .warning
    }
  }

  /// Determines which node reports a problem to `mesh-node top`, so that it is listed only once.
  public enum Scope: String, Sendable, Codable {
    /// The affected node reports the problem.
    case node
    /// All nodes see it, and one of them reports it.
    case cluster
    /// Not reported to `top`: the problem is normal during start and stop, or `top` finds its cause itself.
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
  /// True if a periodic probe of the host found the problem. `check` repeats that probe.
  public var probed: Bool?
  /// The service that causes the problem, as `namespace/name`.
  public var service: String?

  /// The code supplies the severity and the remedy, unless they are given.
  public init(_ code: Code, _ text: String, severity: Severity? = nil, scope: Scope = .node, remedy: String? = nil) {
    self.code = code
    self.text = text
    self.severity = severity ?? code.entry.severity
    self.scope = scope
    self.remedy = remedy ?? code.entry.remedy
  }

  /// This problem without its code's default remedy, for a message that already says what to do.
  public var withoutRemedy: Problem {
    var problem = self
    problem.remedy = nil
    return problem
  }

  /// Whether this node reports the problem to `mesh-node top`.
  ///
  /// - Parameter isReporter: whether this node reports the problems of the whole cluster.
  public func isReported(byReporter isReporter: Bool) -> Bool {
    let isInScope = scope == .node || (scope == .cluster && isReporter)
    return severity > .info && isInScope
  }
}
