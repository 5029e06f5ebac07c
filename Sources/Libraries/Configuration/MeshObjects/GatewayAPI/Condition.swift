extension GatewayAPI {
  /// A status condition of a Gateway API object.
  public struct Condition: Hashable, Sendable {
    public var type: String
    public var isTrue: Bool
    public var reason: String
    public var message: String

    public init(_ type: String, _ isTrue: Bool, _ reason: String, _ message: String = "") {
      self.type = type
      self.isTrue = isTrue
      self.reason = reason
      self.message = message
    }

    static let accepted = Condition("Accepted", true, "Accepted")
    static let programmed = Condition("Programmed", true, "Programmed")
    static let resolved = Condition("ResolvedRefs", true, "ResolvedRefs")
    static let unconflicted = Condition("Conflicted", false, "NoConflicts")

    /// The `Accepted` condition of a Gateway or ListenerSet with `count` listeners, of which `names` are invalid.
    static func listenersNotValid(_ names: [String], of count: Int) -> Condition {
      Condition(
        "Accepted", names.count < count, "ListenersNotValid",
        "listeners that are not accepted: \(names.joined(separator: ", "))")
    }
  }

  /// The reason why a reference cannot be resolved.
  package struct ReferenceProblem: Error, Hashable {
    let reason: String
    let message: String
  }
}
