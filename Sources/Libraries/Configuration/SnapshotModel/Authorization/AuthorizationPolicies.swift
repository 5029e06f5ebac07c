import Primitives

/// Who may call a workload, or pass a gateway's listener.
public struct AccessPolicies: Sendable, Hashable {
  public var mutualTLS = MutualTLSRequirement()
  /// The JWT rules for requests.
  public var tokens: [TokenRule] = []
  public var requests = AuthorizationPolicies()
  /// The authorization policies for opaque TCP connections.
  public var connections = AuthorizationPolicies()
  /// The login policies, which only gateways have.
  public var logins: GatewayLogins?

  public init() {}

  /// The key for all services without policies of their own, in tables keyed by service.
  public static let otherServices = -1

  public var isEmpty: Bool {
    mutualTLS == MutualTLSRequirement() && tokens.isEmpty && requests.isEmpty && connections.isEmpty && !leavesTrace
      && logins == nil
  }
  public var leavesTrace: Bool { requests.leavesTrace || connections.leavesTrace }
}

/// The authorization policies in force for one kind of traffic (Istio, AuthorizationPolicy). They are evaluated in the order of
/// these properties.
public struct AuthorizationPolicies: Sendable, Hashable {
  /// CUSTOM: the external authorizers and the calls they check, ordered by each provider's oldest policy.
  public var external: [ExternalAuthorization] = []
  /// CUSTOM rules with an HTTP authorizer, which cannot check opaque TCP. Matching TCP connections are closed on workload ports
  /// that are declared as HTTP or are undeclared.
  public var closedAtHTTPPorts: AuthorizationRules?
  public var closedAtUndeclaredPorts: AuthorizationRules?
  public var deny: AuthorizationRules?
  /// nil: no ALLOW policy applies, so all that is not denied is allowed.
  public var allow: AuthorizationRules?
  /// ALLOW policies for the service that is called: each of these has to match, too.
  public var allowAtServices: [AuthorizationRules] = []
  /// AUDIT: what matches is written into the audit log.
  public var audit: AuthorizationRules?
  /// Dry-run policies, which are evaluated but do not affect the decision.
  public var dryRun: [DryRunPolicy] = []

  public init() {}

  /// Whether no policy here can affect the decision.
  public var isEmpty: Bool { external.isEmpty && deny == nil && allow == nil && allowAtServices.isEmpty }
  public func decide(like other: AuthorizationPolicies) -> Bool {
    external == other.external && deny == other.deny && allow == other.allow && allowAtServices == other.allowAtServices
  }
  /// Whether any enforced rule matches on headers.
  public var looksAtHeaders: Bool {
    let lists = [deny, allow].compactMap(\.self) + allowAtServices + external.map(\.rules)
    return lists.contains { $0.looksAtHeaders }
  }
  /// Whether there are audit or dry-run results to record.
  public var leavesTrace: Bool { audit != nil || !dryRun.isEmpty }
}

/// The rules of CUSTOM policies, and the external authorizer that checks matching requests.
public struct ExternalAuthorization: Sendable, Hashable {
  /// Name of the extension provider.
  public var provider: String
  /// nil if no provider of this name can authorize this traffic; matching calls are then denied.
  public var authorizer: ExternalAuthorizer?
  public var rules: AuthorizationRules

  public init(provider: String, authorizer: ExternalAuthorizer?, rules: AuthorizationRules) {
    self.provider = provider
    self.authorizer = authorizer
    self.rules = rules
  }
}

/// Rules of policies with one action. A call matches when any of them does.
public final class AuthorizationRules: Sendable, Hashable {
  public let rules: [AuthorizationRule]
  /// The origin of each rule, stored separately because reading it from the rule would copy the rule.
  public let origins: [AuthorizationRule.Origin]
  /// Finds the few rules that can match a call among many.
  public let index: AuthorizationRuleIndex?
  let looksAtHeaders: Bool
  public let looksAtPaths: Bool
  let strangers: StrangerMatch

  /// - Parameter admits: whether a match allows the call, so that the index can take the paths as they are written.
  public init(_ rules: [AuthorizationRule], admits: Bool = false) {
    self.rules = rules
    origins = rules.map(\.origin)
    index = AuthorizationRuleIndex(rules, admits: admits)
    strangers = StrangerMatch(rules)
    looksAtHeaders = rules.contains { rule in
      (rule.operations.flatMap(\.self) + rule.conditions).contains { if case .header = $0.attribute { true } else { false } }
    }
    looksAtPaths = rules.contains { rule in
      (rule.operations.flatMap(\.self) + rule.conditions).contains { $0.attribute == .path || $0.attribute == .target }
    }
  }

  public static func == (a: AuthorizationRules, b: AuthorizationRules) -> Bool { a === b || a.rules == b.rules }
  public func hash(into hasher: inout Hasher) { hasher.combine(rules) }
}

/// Any source, any operation and all conditions must match; an empty list matches everything.
public struct AuthorizationRule: Sendable, Hashable {
  /// All tests of one source must hold.
  public var sources: [[AttributeTest]]
  public var operations: [[AttributeTest]]
  public var conditions: [AttributeTest]
  public var origin: Origin

  /// Which rule of which policy this is.
  public struct Origin: Sendable, Hashable, CustomStringConvertible {
    public var namespace: String
    public var policy: String
    public var rule: Int
    public init(namespace: String, policy: String, rule: Int) {
      self.namespace = namespace
      self.policy = policy
      self.rule = rule
    }
    /// The rule's name in Istio's format, as it appears in Envoy's access log.
    public var description: String { "ns[\(namespace)]-policy[\(policy)]-rule[\(rule)]" }
  }

  public init(sources: [[AttributeTest]], operations: [[AttributeTest]], conditions: [AttributeTest], origin: Origin) {
    self.sources = sources
    self.operations = operations
    self.conditions = conditions
    self.origin = origin
  }
}

/// An attribute of a call, and the values that it must have and must not have.
public struct AttributeTest: Sendable, Hashable {
  public var attribute: CallAttribute
  /// The attribute must match one of these values, unless the list is empty. A missing attribute matches no value.
  public var any: [ValueMatch]
  /// The attribute must not match any of these values.
  public var none: [ValueMatch]

  public init(_ attribute: CallAttribute, any: [ValueMatch], none: [ValueMatch] = []) {
    self.attribute = attribute
    self.any = any
    self.none = none
  }
}

/// An attribute of a call that policies can match on.
public enum CallAttribute: Sendable, Hashable {
  /// The peer's verified identity without its scheme: `trust.domain/ns/namespace/sa/account`.
  case principal
  case trustDomain
  case namespace
  /// `namespace/account`
  case serviceAccount
  /// The peer's address, and the original client's.
  case sourceAddress
  case remoteAddress
  case destinationAddress
  case destinationPort
  /// The SNI of the TLS handshake.
  case serverName
  case host
  case method
  /// The path without the query string.
  case path
  /// Path and query.
  case target
  /// By lower-case name.
  case header([UInt8])
  /// Issuer and subject of the verified token.
  case requestPrincipal
  case audiences
  case presenter
  /// The path to a nested claim, outermost name first.
  case claim([String])

  /// Whether the attribute exists only for HTTP requests, not for TCP connections.
  public var isOfRequests: Bool {
    switch self {
    case .principal, .trustDomain, .namespace, .serviceAccount, .sourceAddress, .remoteAddress, .destinationAddress,
      .destinationPort, .serverName:
      false
    case .host, .method, .path, .target, .header, .requestPrincipal, .audiences, .presenter, .claim: true
    }
  }
}

public enum ValueMatch: Sendable, Hashable {
  case exact([UInt8])
  case prefix([UInt8])
  case suffix([UInt8])
  /// Any value, empty included.
  case present
  /// A glob, as the literal parts between its wildcards. The first part is a prefix and the last a suffix.
  case parts([[UInt8]])
  case template(PathTemplate)
  case block(AddressBlock)
  case ports(ClosedRange<UInt16>)

  public func covers(port: UInt16) -> Bool { if case .ports(let range) = self { range.contains(port) } else { false } }
}

/// A path with `{*}` for a segment and `{**}` for any text.
public struct PathTemplate: Sendable, Hashable {
  public enum Part: Sendable, Hashable {
    case text([UInt8])
    case segment
  }
  public var parts: [Part]
  /// The text after `{**}`; nil where there is none.
  public var tail: [UInt8]?

  public init(parts: [Part], tail: [UInt8]?) {
    self.parts = parts
    self.tail = tail
  }
}
