import HTTPCodec
import Primitives
import SnapshotModel

extension Explanation {
  /// The labels shown before a rewritten path and authority.
  static let newPath = "path becomes"
  static let newAuthority = "authority becomes"

  /// A point at which policies are evaluated for the request.
  public struct Place {
    var name: String
    var policies: AccessPolicies
    var call: InboundCall<RequestHead>
    var token: TokenReport
    public var foreignRefusal: ForeignRefusal?
    /// The protocol of a workload's port.
    public var declared: PortProtocol = .tcp

    /// - Parameters:
    ///   - call: the call as it arrives, before its token is verified.
    ///   - now: in seconds since 1970.
    public init(_ name: String, _ policies: AccessPolicies, _ keys: TokenKeys, _ call: InboundCall<RequestHead>, at now: UInt64)
    {
      self.name = name
      self.policies = policies
      self.call = call
      var head = call.request ?? RequestHead()
      token = TokenReport(&head, by: policies.tokens, keys, at: now)
      if call.request != nil { self.call.request = head }
      self.call.facts = call.facts.with(token.claims)
    }

    /// The request after JWT verification, with its token's claims.
    public var admitted: (head: RequestHead?, claims: VerifiedClaims?) { (call.request, token.claims) }
  }

  /// The access decision of one workload or gateway for the request.
  public struct Access: Hashable, Sendable, Codable {
    public var place: String
    public var isAllowed: Bool
    public var reason: String
    /// The external authorizers that must also allow the request.
    public var condition: String?
    /// The AuthorizationPolicy that decides, as `namespace/name`, and the number of its rule.
    public var policy: String?
    public var rule: Int?
    /// Rules that would allow a refused request, were it a little different; the nearest first.
    public var nearest: [Nearest] = []
    /// Nil where no RequestAuthentication applies.
    public var token: Token?
    /// What a client that is refused gets.
    public var status: UInt16?

    public struct Nearest: Hashable, Sendable, Codable {
      public var policy: String
      public var rule: Int
      /// The conditions that the request would have to meet.
      public var conditions: [String]
      public var sentence: String
    }
  }

  /// The request as its route sends it on.
  public func rewritten(_ head: RequestHead) -> RequestHead {
    func changed(_ name: String) -> [UInt8]? { policies.first { $0.name == name }.map { Array($0.value.utf8) } }
    var head = head
    if let path = changed(Self.newPath) {
      head.setTarget(path: path, query: head.query.map { head.headers.copy($0) })
    }
    if let authority = changed(Self.newAuthority) { head.setAuthority(authority) }
    return head
  }

  /// The request as its route sends it on, and as a workload's policies and application read it.
  public typealias Delivery = (sent: RequestHead, read: RequestHead)

  /// A workload's node reads the request anew, since a rewrite may leave a path that is not canonical, or begin a query.
  public func delivery(of head: RequestHead, by mode: PathNormalization) -> Delivery {
    let sent: RequestHead = rewritten(head)
    var read: RequestHead = sent
    guard (try? read.readAgain(by: mode)) != nil else { return (sent, sent) }
    return (sent, read)
  }

  /// Shows the path that a workload gets, where it differs from the rewritten one.
  public mutating func add(pathAtWorkloadOf delivery: Delivery) {
    let (sent, read) = delivery
    guard read.headers.copy(read.path) != sent.headers.copy(sent.path) else { return }
    add("workload reads", read.headers.text(read.path))
  }

  public mutating func add(caller: String) { add("caller", caller) }

  public mutating func add(address: String) { add("address", address) }

  /// Sets the verdict for a call that ends before routing.
  ///
  /// - Parameter reply: the proxy's local reply; nil if the client gets none.
  public mutating func end(as kind: Verdict.Kind, _ sentence: String, reply: LocalReply? = nil) {
    virtualHost = nil
    rules = []
    rulesNotReached = 0
    split = []
    policies = []
    clusters = []
    verdict = Verdict(kind: kind, sentence: sentence, status: reply?.status, flags: reply?.flags.text ?? "-")
  }

  /// Adds the access decision of each named enforcement point. If none allows the request, the verdict is a denial.
  ///
  /// - Parameters:
  ///   - isBeforeRoutes: true for a gateway's own policies, which apply even to a request that is not forwarded.
  ///   - mayGoElsewhere: whether the request may also go to a destination that is not among `places`, such as another site.
  public mutating func add(_ places: [Place], isBeforeRoutes: Bool = false, mayGoElsewhere: Bool = false) {
    guard isBeforeRoutes || [.forward, .passthrough].contains(verdict.kind), !places.isEmpty else { return }
    let answers = places.map(\.answer)
    for answer in answers.compactMap(\.self) {
      access = (access ?? []) + [answer]
      let condition = answer.condition.map { " if \($0)" } ?? ""
      add("access", "\(answer.place) \(answer.isAllowed ? "allows" : "denies") it\(condition): \(answer.reason)")
      for nearest in answer.nearest { add("nearest", nearest.sentence) }
      guard let token = answer.token else { continue }
      for reason in token.reasons { add("token", reason) }
      for (name, value) in token.claims.sorted(by: { $0.key < $1.key }) { add("claim", "\(name): \(value)") }
    }
    // A nil answer is a place without policies, which allows the request.
    guard !mayGoElsewhere, let first = answers.first.flatMap(\.self), answers.allSatisfy({ $0?.isAllowed == false }) else {
      return
    }
    verdict = Verdict(
      kind: .denied, sentence: "denied by \(first.place): \(first.reason)", status: first.status, flags: "-")
  }

  /// Skips duplicates, since the workloads of one service mostly have the same policies.
  private mutating func add(_ name: String, _ value: String) {
    let policy = Policy(name: name, value: value)
    if !policies.contains(policy) { policies.append(policy) }
  }
}

extension GatewayListener {
  /// Who may send a request by this listener.
  public func access(for request: some RequestView, isHTTPS: Bool) -> AccessPolicies {
    if accessByGateway.isEmpty { return access }
    return access(ofGuardian: Router.gateway(of: request, at: self, isHTTPS: isHTTPS))
  }
}

extension Explanation.Place {
  /// The access decision; nil if no policy applies.
  fileprivate var answer: Explanation.Access? {
    if let foreignRefusal {
      return Explanation.Access(
        place: name, isAllowed: false, reason: foreignRefusal.words, status: call.request.map { _ in 403 })
    }
    if call.request == nil { return answerToConnection }
    if policies.requests.isEmpty && policies.tokens.isEmpty { return nil }
    var answer = Explanation.Access(place: name, isAllowed: true, reason: "no policy denies it", token: token.token)
    if let refusal = token.refusal {
      answer.isAllowed = false
      answer.reason = refusal.body
      answer.status = refusal.status
      return answer
    }
    if !policies.requests.isEmpty { answer.decide(by: policies.requests, on: call) }
    return answer
  }

  private var answerToConnection: Explanation.Access? {
    guard let guards = InboundPolicies(policies, TokenKeys()) else { return nil }
    var answer = Explanation.Access(place: name, isAllowed: true, reason: "no policy denies it")
    if let rule = guards.refusal(ofOpaque: call, at: declared)?.denial?.rule {
      answer.refuse(by: rule, "\(rule.words) asks an HTTP authorizer, so a connection that is not HTTP is closed")
    } else if guards.requiresToken(at: declared) {
      answer.refuse(by: nil, "a RequestAuthentication requires a token, so a connection that is not HTTP is closed")
    } else if policies.connections.isEmpty {
      return nil
    } else {
      answer.decide(by: policies.connections, on: call)
    }
    answer.status = nil
    return answer
  }
}

extension Explanation.Access {
  /// Evaluates the policies of an enforcement point, and records their decision.
  mutating func decide(by policies: AuthorizationPolicies, on call: InboundCall<some RequestView>) {
    let authorizer = Authorizer(policies)
    var asked: [String] = []
    var number = 0
    while case .ask(let index, let rule) = authorizer.external(call.facts, call.request, from: number) {
      asked.append("\(policies.external[index].provider) does (\(rule.words))")
      number = index + 1
    }
    if case .deny(let rule) = authorizer.external(call.facts, call.request, from: number) {
      refuse(
        by: rule, "\(rule.words) names a provider that the mesh does not have\(call.request == nil ? " for connections" : "")")
      return
    }
    let decision = authorizer.decide(call.facts, call.request)
    if decision.isAllowed {
      reason = decision.rule?.words ?? "no DENY rule matches"
      if !asked.isEmpty { condition = asked.joined(separator: " and ") }
      name(decision.rule)
    } else {
      refuse(by: decision.rule, decision.rule?.words ?? "no rule of its ALLOW policies matches")
      if let reading = authorizer.refusedReading(call.facts, call.request) {
        reason += ", since the application may read the path as \(reading.path?.decoded ?? "any other")"
      }
      if decision.rule == nil { nearest = authorizer.nearestRules(call.facts, call.request).map { .init($0) } }
    }
  }
}

extension Explanation.Access {
  fileprivate mutating func name(_ rule: AuthorizationRule.Origin?) {
    policy = rule.map { "\($0.namespace)/\($0.policy)" }
    self.rule = rule?.rule
  }

  fileprivate mutating func refuse(by rule: AuthorizationRule.Origin?, _ reason: String) {
    name(rule)
    isAllowed = false
    self.reason = reason
    status = LocalReply(.accessDenied(policy: nil)).status
  }
}

extension Explanation.Access.Nearest {
  fileprivate init(_ nearest: NearestRule) {
    self.init(
      policy: "\(nearest.rule.namespace)/\(nearest.rule.policy)", rule: nearest.rule.rule,
      conditions: nearest.missing.map(\.condition), sentence: nearest.sentence)
  }
}

extension AuthorizationRule.Origin {
  fileprivate var words: String { "AuthorizationPolicy \(namespace)/\(policy) rules[\(rule)]" }
}
