import Primitives

/// Who may call a workload, or pass a gateway's listener.
public struct AccessPolicies: Sendable, Hashable {
  public var mutualTLS = MutualTLSDemand()
  /// Of requests.
  public var tokens: [TokenRule] = []
  public var requests = AuthorizationPolicies()
  /// Of opaque connections.
  public var connections = AuthorizationPolicies()
  /// Only at gateways.
  public var logins: GatewayLogins?

  public init() {}

  /// Stands for all services without policies of their own, where policies are listed by service.
  public static let otherServices = -1

  public var isEmpty: Bool {
    mutualTLS == MutualTLSDemand() && tokens.isEmpty && requests.isEmpty && connections.isEmpty && !leavesTrace
      && logins == nil
  }
  public var leavesTrace: Bool { requests.leavesTrace || connections.leavesTrace }
}

/// The authorization policies in force, for one kind of traffic (Istio, AuthorizationPolicy). They are asked in the order in which
/// they stand here.
public struct AuthorizationPolicies: Sendable, Hashable {
  /// CUSTOM: whom to ask, and for which calls. In the order of the oldest policy of each provider.
  public var external: [ExternalAuthorization] = []
  /// CUSTOM rules whose authorizer speaks HTTP. They close the opaque connections to a workload's ports that are declared as HTTP,
  /// and to those without a declaration.
  public var closedAtHTTPPorts: AuthorizationRules?
  public var closedAtUndeclaredPorts: AuthorizationRules?
  public var deny: AuthorizationRules?
  /// nil: no ALLOW policy applies, so all that is not denied is allowed.
  public var allow: AuthorizationRules?
  /// ALLOW policies for the service that is called: each of these has to match, too.
  public var allowAtServices: [AuthorizationRules] = []
  /// AUDIT: what matches is written into the audit log.
  public var audit: AuthorizationRules?
  /// Asked beside the others, and without a say.
  public var dryRun: [DryRunPolicy] = []

  public init() {}

  /// Whether nothing here decides.
  public var isEmpty: Bool { external.isEmpty && deny == nil && allow == nil && allowAtServices.isEmpty }
  public func decide(like other: AuthorizationPolicies) -> Bool {
    external == other.external && deny == other.deny && allow == other.allow && allowAtServices == other.allowAtServices
  }
  /// Whether rules that decide look at header fields.
  public var looksAtHeaders: Bool {
    let lists = [deny, allow].compactMap(\.self) + allowAtServices + external.map(\.rules)
    return lists.contains { $0.looksAtHeaders }
  }
  /// Whether they ask for more than a decision.
  public var leavesTrace: Bool { audit != nil || !dryRun.isEmpty }
}

/// Calls that an authorizer outside the proxy decides.
public struct ExternalAuthorization: Sendable, Hashable {
  /// Name of the extension provider.
  public var provider: String
  /// nil: the mesh has no provider of this name that can judge this traffic, and what matches is denied.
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
  /// Of each rule: reading it there would copy the rule.
  public let origins: [AuthorizationRule.Origin]
  /// Finds the few rules that can match a call among many.
  public let index: AuthorizationRuleIndex?
  let looksAtHeaders: Bool

  public init(_ rules: [AuthorizationRule]) {
    self.rules = rules
    origins = rules.map(\.origin)
    index = AuthorizationRuleIndex(rules)
    looksAtHeaders = rules.contains { rule in
      (rule.operations.flatMap(\.self) + rule.conditions).contains { if case .header = $0.attribute { true } else { false } }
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
    /// As Istio names the rule to Envoy, and Envoy to its access log.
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
  /// One of them must match; empty: nothing is asked for. An attribute that the call does not have matches none.
  public var any: [ValueMatch]
  /// None of them may match.
  public var none: [ValueMatch]

  public init(_ attribute: CallAttribute, any: [ValueMatch], none: [ValueMatch] = []) {
    self.attribute = attribute
    self.any = any
    self.none = none
  }
}

/// What policies look at.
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
  /// Of the TLS handshake.
  case serverName
  case host
  case method
  /// Without query.
  case path
  /// Path and query.
  case target
  /// By lower-case name.
  case header([UInt8])
  /// Issuer and subject of the verified token.
  case requestPrincipal
  case audiences
  case presenter
  /// A claim, from the outside in.
  case claim([String])

  /// Whether only requests have it, not connections.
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
  /// Parts with any text between them; the first stands at the start, the last at the end.
  case parts([[UInt8]])
  case template(PathTemplate)
  case block(AddressBlock)
  case port(UInt16)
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
