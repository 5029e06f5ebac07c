import HTTPCodec
import JOSE
import Primitives
import SnapshotModel

/// A call as the workload that it is for sees it. Two references: many steps hand it on.
public struct InboundCall<Request: RequestView> {
  /// Canonical, after all rewrites: what the application gets. Nil of an opaque connection.
  public var request: Request?
  public var facts: PolicyAttributes

  public init(_ request: Request?, _ facts: PolicyAttributes) {
    self.request = request
    self.facts = facts
  }
}

/// A workload's decision on a call, before its application gets it.
public enum Admission: Sendable, Hashable {
  case admitted
  /// A request gets this answer, an opaque connection is closed. Indirect, so that what admits, nearly always, hands on no answer.
  indirect case refused(Refusal)
  /// Somebody outside the proxy has to agree first; then the policies are asked again.
  indirect case undecided(Question)

  /// Whom to ask about a call.
  public enum Question: Sendable, Hashable {
    /// - Parameter number: its place among those that the policies may ask.
    case authorizer(ExternalAuthorizer, number: Int)
    /// Whoever keeps the rate limits, which everything else has admitted the request to.
    case limits(RateLimitQuestion)
    /// The workload's plug-ins, scripts and external processors of one phase.
    case filters(FilterPhase)

    /// What has to be known of the request's body; nil: nothing.
    public var body: ExternalAuthorizer.Body? { if case .authorizer(let authorizer, _) = self { authorizer.body } else { nil } }
  }

  public struct Refusal: Error, Hashable {
    public var answer: LocalReply
    /// Instead of the answer's text, where that is not the proxy's own.
    public var body: [UInt8]?
    public var fields: [HeaderOperations.Field] = []
    /// Of an opaque connection: requests on it might pass.
    public var mayAdmitRequests = false
    /// A policy has refused the call, not a limit.
    public var isDenial: Bool { answer.isDenial }
    /// Where authorization policies have refused it.
    public var denial: AccessDenial?

    public init(_ error: ProxyError) { answer = LocalReply(error) }

    public init(answer: LocalReply, mayAdmitRequests: Bool = false, denial: AccessDenial? = nil) {
      self.answer = answer
      self.mayAdmitRequests = mayAdmitRequests
      self.denial = denial
    }
  }

  /// Decides on one call. One that is admitted is counted within the limits, until the proxy says that it has ended.
  ///
  /// - Parameter call: asked for where policies look at it.
  @specialized(where Request == InboundRequest)
  public init<Request: RequestView>(
    ofRequest isRequest: Bool, by policies: InboundPolicies?, within limits: ApplicationLimits?, at now: Instant,
    draws: inout SeededGenerator, _ call: () -> InboundCall<Request>
  ) {
    if let refusal = policies?.refusal(ofRequest: isRequest, at: now, draws: &draws, call) {
      self = .refused(refusal)
    } else if let limits, !isRequest {
      self = limits.load.openConnection(limits.pool, isFirst: false) ? .admitted : .overflow
    } else if let limits {
      self.init(ofRequestWithin: limits)
    } else {
      self = .admitted
    }
  }

  /// Of a request that is admitted and has given back its place for a while.
  public init(ofRequestWithin limits: ApplicationLimits) {
    self = limits.load.beginRequest(limits.pool) ? .admitted : .overflow
  }

  private static let overflow = refused(Refusal(answer: LocalReply(.overflow)))
}

/// The policies for all calls to one workload of this node, or for all that pass a listener of a gateway.
public final class InboundPolicies: Sendable {
  /// All that follows is made of it; reading it for a call would copy it.
  let access: AccessPolicies
  private let mutualTLS: MutualTLSDemand
  private let requests: Authorizer
  private let connections: Authorizer
  /// Whether policies ask for more than a decision.
  public let leavesTrace: Bool
  private let tokens: TokenAuthentication?
  /// Of requests (Envoy, `local_ratelimit`).
  private let rateLimit: SharedTokenBucket?
  /// Of requests, for the whole mesh.
  public let limits: RateLimitPolicy?
  /// Whether others outside the proxy decide about some calls.
  public let hasExternalAuthorization: Bool
  /// Whether there is anything to ask before a call is admitted.
  private let asksAccess: Bool
  /// Whether rules look at header fields of requests.
  public let looksAtHeaders: Bool
  /// Whether these, or those for some of the calls, want tokens verified.
  public let verifiesSomeTokens: Bool
  /// Those for some of the calls, where they differ: by the service that is called, or the Gateway whose route is taken; else empty.
  private let variants: [Int: InboundPolicies?]

  /// Nil where nothing is asked.
  ///
  /// - Parameter old: of the same workload in the state before; what it has counted goes on.
  public convenience init?(_ workload: LocalWorkload, _ keys: TokenKeys = TokenKeys(), after old: InboundPolicies?) {
    let limit = workload.rateLimit.map { limit in
      old?.rateLimit.flatMap { $0.policy == limit ? $0 : nil } ?? SharedTokenBucket(limit)
    }
    self.init(workload.access, keys, limit, workload.limits, variants: workload.accessByService)
  }

  /// - Parameter workload: the gateway's, whose listeners share its rate.
  public convenience init?(_ gateway: GatewayListener, _ keys: TokenKeys, of workload: InboundPolicies?) {
    let variants = Dictionary(uniqueKeysWithValues: gateway.accessByGateway.enumerated().map { ($0.offset, $0.element) })
    self.init(gateway.access, keys, workload?.rateLimit, workload?.limits, variants: variants)
  }

  /// For calls that leave the mesh (`MeshSnapshot.leaving`).
  public convenience init?(leaving: [Int: AccessPolicies], _ keys: TokenKeys) {
    self.init(AccessPolicies(), keys, nil, nil, variants: leaving)
  }

  private init?(
    _ access: AccessPolicies, _ keys: TokenKeys, _ rateLimit: SharedTokenBucket?, _ limits: RateLimitPolicy?,
    variants: [Int: AccessPolicies] = [:]
  ) {
    if access.isEmpty && rateLimit == nil && limits == nil && variants.isEmpty { return nil }
    self.access = access
    mutualTLS = access.mutualTLS
    requests = Authorizer(access.requests)
    connections = Authorizer(access.connections)
    tokens = TokenAuthentication(access.tokens, keys)
    self.rateLimit = rateLimit
    self.limits = limits
    let variants = variants.mapValues { InboundPolicies($0, keys, rateLimit, limits) }
    self.variants = variants
    leavesTrace = access.leavesTrace
    asksAccess = access.mutualTLS != MutualTLSDemand() || !access.requests.isEmpty || !access.connections.isEmpty
    hasExternalAuthorization =
      access.hasExternalAuthorization || variants.values.contains { $0?.hasExternalAuthorization ?? false }
    looksAtHeaders = access.requests.looksAtHeaders || variants.values.contains { $0?.looksAtHeaders ?? false }
    verifiesSomeTokens = tokens != nil || variants.values.contains { $0?.verifiesTokens ?? false }
  }

  /// With those for some of the calls.
  public var all: [InboundPolicies] { [self] + variants.values.compactMap { $0 } }

  /// The policies for a call to a service; nil: it is not said for which of several.
  public func policies(forService service: Int?) -> InboundPolicies? {
    if variants.isEmpty { return self }
    return service.flatMap { variants[$0] } ?? variants[AccessPolicies.otherServices] ?? nil
  }

  /// Whether they are the same for all calls.
  public var areForAll: Bool { variants.isEmpty }

  /// The policies for a request at a listener: those of the Gateway whose route it takes.
  ///
  /// - Parameter route: that was chosen for it; nil: none yet, and the one that fits it now counts.
  public func policies(
    for request: some RequestView, on route: RouteReference?, at listener: @autoclosure () -> GatewayListener, isHTTPS: Bool
  ) -> InboundPolicies? {
    if variants.isEmpty { return self }
    let listener = listener()
    let gateway = route.map(listener.gateway(of:)) ?? Router.gateway(of: request, at: listener, isHTTPS: isHTTPS)
    guard let gateway, let own = variants[gateway] else { return self }
    return own
  }

  /// Whether a port takes only callers that prove who they are.
  public func demandsMutualTLS(onPort port: UInt16) -> Bool { mutualTLS.holds(forPort: port) }

  /// True where `Admission` would admit the request and nothing has to be counted or written down, which is known without gathering
  /// the call's facts. False says nothing.
  public func admitsByIndex(_ head: RequestHead, from peer: PeerIdentity?, toPort port: UInt16) -> Bool {
    guard !leavesTrace, rateLimit == nil, case .none = limits, peer != nil || !mutualTLS.holds(forPort: port) else {
      return false
    }
    return requests.allowsByIndex(head, from: peer)
  }

  public var verifiesTokens: Bool { tokens != nil }

  /// Who has to be asked about a call before anything else, or why it is refused at once; nil when nobody has to be.
  ///
  /// - Parameter number: of the first authorizer that has not agreed yet.
  public func question(from number: Int, about call: InboundCall<some RequestView>) -> Admission? {
    guard !demandsIdentity(of: call) else { return nil }
    let authorizer = authorizer(of: call)
    switch authorizer.external(call.facts, call.request, from: number) {
    case .none: return nil
    case .ask(let index, let rule):
      guard let asked = authorizer.policies.external[index].authorizer else { return .refused(unasked(call, rule)) }
      return .undecided(.authorizer(asked, number: index))
    case .deny(let rule): return .refused(unasked(call, rule))
    }
  }

  private func authorizer(of call: InboundCall<some RequestView>) -> Authorizer { call.request == nil ? connections : requests }

  /// Whether requests on a refused connection might pass.
  public var judgesRequestsApart: Bool { !access.requests.decide(like: access.connections) }

  /// Verifies the token of a request, which goes on with what the application may see. Asked before the policies: what follows reads the
  /// same request.
  ///
  /// - Parameter now: in seconds since 1970.
  public func authenticate(
    _ head: inout RequestHead, at now: UInt64, _ verified: inout VerifiedTokens
  ) throws(Admission.Refusal) -> VerifiedClaims? {
    guard let tokens else { return nil }
    do throws(TokenError) { return try tokens.authenticate(&head, at: now, &verified) } catch {
      throw Admission.Refusal(error, of: head)
    }
  }

  /// Asks the policies without a say about a call that has been decided on.
  ///
  /// - Returns: the rule for which the call is to be audited, and what dry-run policies would have decided. None where the call was refused
  ///   before policies were asked.
  public func opinions(
    on call: InboundCall<some RequestView>, after admission: Admission
  ) -> (audit: Authorizer.Origin?, dryRun: DryRunResult?) {
    guard leavesTrace else { return (nil, nil) }
    var decision = Authorizer.Decision(isAllowed: true)
    if case .refused(let refusal) = admission {
      if let denial = refusal.denial, denial.action != .custom {
        decision = Authorizer.Decision(isAllowed: false, rule: denial.rule)
      } else if refusal.answer.flags.isDisjoint(with: [.rateLimited, .upstreamOverflow]) {
        return (nil, nil)
      }
    }
    let authorizer = authorizer(of: call)
    let dryRun = authorizer.policies.dryRun.isEmpty ? nil : authorizer.dryRun(call.facts, call.request, after: decision)
    return (authorizer.audit(call.facts, call.request), dryRun)
  }

  public func dryRunPolicies(ofRequests isRequest: Bool) -> [DryRunPolicy] {
    (isRequest ? requests : connections).policies.dryRun
  }

  /// What an authorizer has refused, by its place among those that the policies may ask.
  public func denial(byAuthorizer number: Int, of call: InboundCall<some RequestView>) -> AccessDenial? {
    guard case .ask(_, let rule) = authorizer(of: call).external(call.facts, call.request, from: number) else { return nil }
    return AccessDenial(action: .custom, rule: rule)
  }

  /// What a token that was verified before says to these policies: nothing, where its issuer is no longer trusted.
  public func trusted(_ claims: VerifiedClaims?) -> VerifiedClaims? {
    guard let claims, tokens?.trusts(claims) ?? false else { return nil }
    return claims
  }

  /// Why a call may not stay that earlier policies have admitted; nil when it may.
  public func refusal(
    ofAdmittedBy old: InboundPolicies?, _ call: () -> InboundCall<some RequestView>
  ) -> Admission.Refusal? {
    if access.isEmpty || access == old?.access { return nil }
    let call = call()
    if call.request != nil, lacksRequiredToken(call.facts.claims, admittedBy: old) {
      return Admission.Refusal(answer: LocalReply(.tokenRefused(.missing)))
    }
    // The authorizer is asked when the client comes again.
    let authorizer = authorizer(of: call)
    if authorizer.policies.external != old?.authorizer(of: call).policies.external ?? [], !demandsIdentity(of: call) {
      switch authorizer.external(call.facts, call.request) {
      case .none: break
      case .ask(_, let rule), .deny(let rule): return unasked(call, rule)
      }
    }
    return refusal(of: call)
  }

  /// A call is known to have had the token whose claims it carries, and those that were required when it came.
  private func lacksRequiredToken(_ claims: VerifiedClaims?, admittedBy old: InboundPolicies?) -> Bool {
    access.tokens.contains { rule in
      guard rule.isRequired else { return false }
      guard let claims else { return true }
      if rule.issuer == nil || rule.issuer == claims.claims["iss"]?.string { return false }
      return old?.access.tokens.contains { $0.isRequired && $0.issuer == rule.issuer } != true
    }
  }

  fileprivate func refusal(
    ofRequest isRequest: Bool, at now: Instant, draws: inout SeededGenerator, _ call: () -> InboundCall<some RequestView>
  ) -> Admission.Refusal? {
    if asksAccess, let refusal = refusal(of: call()) { return refusal }
    guard isRequest, let rateLimit, !rateLimit.admits(at: now, draws: &draws) else { return nil }
    return Admission.Refusal(rateLimit, at: now)
  }
}

extension AccessPolicies {
  fileprivate var hasExternalAuthorization: Bool { !requests.external.isEmpty || !connections.external.isEmpty }
}

extension InboundPolicies {
  public func demandsIdentity(of call: InboundCall<some RequestView>) -> Bool {
    call.facts.peer == nil && mutualTLS.holds(forPort: call.facts.destinationPort)
  }

  /// For a call whose authorizer nobody knows, or that has not been asked.
  private func unasked(_ call: InboundCall<some RequestView>, _ rule: AuthorizationRule.Origin) -> Admission.Refusal {
    Admission.Refusal(
      answer: LocalReply(.authorizerUnavailable(policy: rule.description)),
      mayAdmitRequests: call.request == nil && judgesRequestsApart, denial: AccessDenial(action: .custom, rule: rule))
  }

  private func refusal(of call: InboundCall<some RequestView>) -> Admission.Refusal? {
    if demandsIdentity(of: call) { return Admission.Refusal(answer: LocalReply(.mutualTLSRequired)) }
    let decision = authorizer(of: call).decide(call.facts, call.request)
    if decision.isAllowed { return nil }
    return Admission.Refusal(
      answer: LocalReply(.accessDenied(policy: decision.rule?.description)),
      mayAdmitRequests: call.request == nil && judgesRequestsApart,
      denial: AccessDenial(action: decision.rule == nil ? .allow : .deny, rule: decision.rule))
  }
}

extension Admission.Refusal {
  /// RFC 6750 3, as Envoy writes it, but for the query: a token may stand there.
  fileprivate init(_ error: TokenError, of head: RequestHead) {
    answer = LocalReply(.tokenRefused(error))
    let scheme = head.headers.value(.forwardedProto) ?? head.scheme
    let place = [scheme, head.authority, head.path].map { String(decoding: head.headers.copy($0), as: UTF8.self) }
    let realm = "\(place[0])://\(place[1])\(place[2].prefix(TrafficLimits.realmBytesMax))".filter { $0 != "\"" && $0 != "\\" }
    let problem = error == .missing ? "" : ", error=\"invalid_token\""
    fields = [
      HeaderOperations.Field(name: Self.authenticate, value: Array("Bearer realm=\"\(realm)\"\(problem)".utf8))
    ]
  }
  private static let authenticate = Array("www-authenticate".utf8)

  private static let standingNames = ["x-ratelimit-limit", "x-ratelimit-remaining", "x-ratelimit-reset"].map { Array($0.utf8) }

  fileprivate init(_ limit: SharedTokenBucket, at now: Instant) {
    answer = LocalReply(.rateLimited)
    answer.status = limit.policy.status
    if limit.policy.addsStanding {
      let standing = limit.standing(at: now)
      let values = [limit.policy.bucket.maxTokens, standing.remaining, standing.resetSeconds]
      fields = zip(Self.standingNames, values).map { HeaderOperations.Field(name: $0, value: Array(String($1).utf8)) }
    }
    fields += limit.policy.responseHeaders
  }
}

/// Within which limits an application of this node is called, by whatever way calls come; counted by all workers.
public final class ApplicationLimits: Sendable {
  public let pool: ConnectionPoolPolicy
  public let load: CircuitBreakers
  /// Stable over snapshots.
  private let key: UInt64?

  private init(_ pool: ConnectionPoolPolicy, _ key: UInt64?, _ load: CircuitBreakers) {
    self.pool = pool
    self.key = key
    self.load = load
  }

  /// Those of a snapshot's `inbound`, in its order. Ports of one application that are opened for different callers share what they
  /// carry.
  ///
  /// - Parameter old: of the snapshot before; what they have counted goes on.
  public static func of(_ inbound: [Cluster], after old: [ApplicationLimits]) -> [ApplicationLimits] {
    var known = Dictionary(old.compactMap { limits in limits.key.map { ($0, limits.load) } }) { first, _ in first }
    return inbound.map { cluster in
      let key = cluster.endpoints.first?.key
      let load = key.flatMap { known[$0] } ?? CircuitBreakers(now: .zero, interval: nil)
      if let key { known[key] = load }
      return ApplicationLimits(cluster.connectionPool, key, load)
    }
  }
}
