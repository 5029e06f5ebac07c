/// Who may do what at a workload (`security.istio.io` AuthorizationPolicy).
public struct AuthorizationPolicy: Hashable, Sendable {
  public var target: PolicyTarget
  public var action: Action
  /// CUSTOM only: an extension provider's name.
  public var provider: String?
  /// An ALLOW policy without rules allows nothing.
  public var rules: [Rule]

  public enum Action: String, CaseIterable, Hashable, Sendable {
    case allow = "ALLOW"
    case deny = "DENY"
    case audit = "AUDIT"
    case custom = "CUSTOM"
  }

  /// Any source, any operation and all conditions must match; an empty list matches everything.
  public struct Rule: Hashable, Sendable {
    public var from: [Source]
    public var to: [Operation]
    public var when: [Condition]
  }

  public struct Source: Hashable, Sendable {
    public var principals: Values
    public var requestPrincipals: Values
    public var namespaces: Values
    public var serviceAccounts: Values
    public var trustDomains: Values
    public var ipBlocks: Values
    public var remoteIPBlocks: Values
  }

  public struct Operation: Hashable, Sendable {
    public var hosts: Values
    public var ports: Values
    public var methods: Values
    public var paths: Values
  }

  public struct Condition: Hashable, Sendable {
    public var key: String
    public var values: Values
  }

  /// A list and its negation, such as `paths` and `notPaths`. A request must satisfy both.
  public struct Values: Hashable, Sendable {
    public var any: [String]
    public var none: [String]
    public var isEmpty: Bool { any.isEmpty && none.isEmpty }
  }
}
