/// An authorization policy that is evaluated but not enforced (Istio, `istio.io/dry-run`).
public struct DryRunPolicy: Sendable, Hashable {
  public enum Action: String, Sendable, Hashable, CaseIterable {
    case allow, deny
  }
  public var namespace: String
  public var name: String
  public var action: Action
  public var rules: AuthorizationRules

  public init(namespace: String, name: String, action: Action, rules: AuthorizationRules) {
    self.namespace = namespace
    self.name = name
    self.action = action
    self.rules = rules
  }
}
