import HTTPCodec
import Primitives
import SnapshotModel

/// Decides by authorization policies whether a call may reach a workload. Same inputs, same decision.
public final class Authorizer: Sendable {
  public typealias Origin = AuthorizationRule.Origin

  public struct Decision: Sendable, Hashable {
    public var isAllowed: Bool
    /// The rule that decided; nil when none matched.
    public var rule: Origin?
  }

  public enum ExternalDecision: Sendable, Hashable {
    /// No authorizer has to be asked (any more).
    case none
    /// Index into `AuthorizationPolicies.external`.
    case ask(Int, rule: Origin)
    /// The policy's provider is unknown, so the call is denied.
    case deny(rule: Origin)
  }

  let policies: AuthorizationPolicies
  private let denyIndex: AuthorizationRuleIndex?
  private let allowIndex: AuthorizationRuleIndex?
  /// Whether `denyIndex` and `allowIndex` cover all DENY and ALLOW rules.
  private let isIndexed: Bool
  /// Whether a DENY or ALLOW rule tests the path.
  private let looksAtPaths: Bool

  public init(_ policies: AuthorizationPolicies) {
    self.policies = policies
    denyIndex = policies.deny?.index
    allowIndex = policies.allow?.index
    isIndexed =
      policies.allowAtServices.isEmpty && [policies.deny, policies.allow].compactMap { $0 }.allSatisfy { $0.index != nil }
    looksAtPaths = ([policies.deny, policies.allow].compactMap { $0 } + policies.allowAtServices).contains { $0.looksAtPaths }
  }

  /// Finds the external authorizer that must be called before any other policy is evaluated.
  ///
  /// - Parameter answered: how many of the authorizers have agreed or need not be asked.
  public func external(_ facts: PolicyAttributes, _ request: (some RequestView)?, from answered: Int = 0) -> ExternalDecision {
    guard answered < policies.external.count else { return .none }
    return withBytes(request) { bytes in
      let evaluation = RuleEvaluation(facts: facts, request: request, allows: false)
      for index in answered..<policies.external.count {
        guard let rule = evaluation.firstMatchInAnyReading(in: policies.external[index].rules, bytes) else { continue }
        return policies.external[index].authorizer == nil ? .deny(rule: rule) : .ask(index, rule: rule)
      }
      return .none
    }
  }

  /// Decides once the authorizers have agreed. A request passes only if it is allowed in every reading of its path.
  public func decide(_ facts: PolicyAttributes, _ request: (some RequestView)?) -> Decision {
    var decision = evaluate(facts, request, as: nil)
    if looksAtPaths, decision.isAllowed, let refusal = refusalOfOtherReading(facts, request) { decision = refusal.decision }
    assert(
      decision.isAllowed || request.map { allowsByIndex($0, from: facts.peer) } != true, "the index allows a denied request")
    return decision
  }

  /// For a request that is allowed as it was sent, the reading for which it is refused.
  func refusedReading(_ facts: PolicyAttributes, _ request: (some RequestView)?) -> PathReading? {
    evaluate(facts, request, as: nil).isAllowed ? refusalOfOtherReading(facts, request)?.reading : nil
  }

  private func refusalOfOtherReading(_ facts: PolicyAttributes, _ request: (some RequestView)?) -> (
    reading: PathReading, decision: Decision
  )? {
    for reading in PathReading.others(of: request) {
      let decision = evaluate(facts, request, as: reading)
      if !decision.isAllowed { return (reading, decision) }
    }
    return nil
  }

  /// Fast path: true if the indices alone prove that `decide` would allow the request. False is inconclusive.
  @inline(__always) func allowsByIndex(_ request: some RequestView, from peer: PeerIdentity?) -> Bool {
    isIndexed && peer?.isGuest != true
      && request.withBytes { bytes in
        let path = bytes.extracting(request.path)
        if looksAtPaths, !PathVariants.isPlain(path) { return false }
        let method = bytes.extracting(request.methodName)
        if let denyIndex, denyIndex.hasMatch(peer, path: path, method: method) != false { return false }
        guard let allowIndex else { return true }
        return allowIndex.hasMatch(peer, path: path, method: method) == true
      }
  }

  /// A matching DENY rule refuses the call. Otherwise each list of ALLOW rules must have a match, and a peer from a guest site
  /// must also match a rule that names it.
  func evaluate(_ facts: PolicyAttributes, _ request: (some RequestView)?, as reading: PathReading?) -> Decision {
    withBytes(request) { bytes in
      var evaluation = RuleEvaluation(facts: facts, request: request, allows: false, reading: reading)
      if let deny = policies.deny, let rule = evaluation.firstMatch(in: deny, bytes) {
        return Decision(isAllowed: false, rule: rule)
      }
      evaluation.allows = true
      if let peer = facts.peer, peer.isGuest, !evaluation.matches(anyOf: policies.rules(naming: peer), bytes) {
        return Decision(isAllowed: false)
      }
      var decision = Decision(isAllowed: true)
      for allow in policies.allowAtServices where decision.isAllowed { decision = evaluation.decision(by: allow, bytes) }
      guard decision.isAllowed, let allow = policies.allow else { return decision }
      return evaluation.decision(by: allow, bytes)
    }
  }

  /// The rule for which a call is to be written into the audit log.
  public func audit(_ facts: PolicyAttributes, _ request: (some RequestView)?) -> Origin? {
    guard let rules = policies.audit else { return nil }
    return withBytes(request) {
      RuleEvaluation(facts: facts, request: request, allows: false).firstMatchInAnyReading(in: rules, $0)
    }
  }

  func withBytes<Result>(_ request: (some RequestView)?, _ body: (Span<UInt8>) -> Result) -> Result {
    if let request { request.withBytes(body) } else { body([UInt8]().span) }
  }
}

extension AuthorizationRuleIndex {
  /// The candidate rules for this peer, before any request attributes are considered.
  func selection(for peer: PeerIdentity?) -> Selection {
    var selection = Selection()
    guard let peer else { return selection }
    let principal = peer.principal
    let namespace = peer.namespace
    select(principal: principal.span, namespace: namespace.span, in: &selection)
    return selection
  }

  /// Nil if the index alone cannot tell.
  fileprivate func hasMatch(_ peer: PeerIdentity?, path: Span<UInt8>, method: Span<UInt8>) -> Bool? {
    var selection = selection(for: peer)
    select(path: path, method: method, in: &selection)
    return hasMatch(in: selection)
  }
}
