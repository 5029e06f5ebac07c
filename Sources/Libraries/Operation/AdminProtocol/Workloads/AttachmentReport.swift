import Problems

/// The problems found by the process that watches attached containers. The node may not query the container engine.
public struct AttachmentReport: Codable, Sendable, Equatable {
  /// How often a container watcher repeats its report.
  public static let interval: Duration = .seconds(5)
  /// `top` has no room for more.
  public static let problemsMax: Int = 32

  public var unit: String
  public var problems: [Problem]
  /// Whether restricted ports stay closed without a node. Nil from a watcher of 0.6.0.
  public var keepsRestrictions: Bool? = true

  public init(unit: String, problems: [Problem]) {
    self.unit = unit
    self.problems = Array(problems.prefix(Self.problemsMax))
  }
}
