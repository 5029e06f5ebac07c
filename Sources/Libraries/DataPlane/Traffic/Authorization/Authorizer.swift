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

  public init(_ policies: AuthorizationPolicies) {
    self.policies = policies
    denyIndex = policies.deny?.index
    allowIndex = policies.allow?.index
    isIndexed =
      policies.allowAtServices.isEmpty && [policies.deny, policies.allow].compactMap { $0 }.allSatisfy { $0.index != nil }
  }

  /// Finds the external authorizer that must be called before any other policy is evaluated.
  ///
  /// - Parameter answered: how many of the authorizers have agreed or need not be asked.
  public func external(_ facts: PolicyAttributes, _ request: (some RequestView)?, from answered: Int = 0) -> ExternalDecision {
    guard answered < policies.external.count else { return .none }
    return withBytes(request) { bytes in
      let evaluation = RuleEvaluation(facts: facts, request: request, allows: false)
      for index in answered..<policies.external.count {
        guard let rule = evaluation.firstMatch(in: policies.external[index].rules, bytes) else { continue }
        return policies.external[index].authorizer == nil ? .deny(rule: rule) : .ask(index, rule: rule)
      }
      return .none
    }
  }

  /// Decides once the authorizers have agreed.
  public func decide(_ facts: PolicyAttributes, _ request: (some RequestView)?) -> Decision {
    let decision = evaluate(facts, request)
    assert(
      decision.isAllowed || request.map { allowsByIndex($0, from: facts.peer) } != true, "the index allows a denied request")
    return decision
  }

  /// Fast path: true if the indices alone prove that `decide` would allow the request. False is inconclusive.
  @inline(__always) func allowsByIndex(_ request: some RequestView, from peer: PeerIdentity?) -> Bool {
    isIndexed && peer?.isGuest != true
      && request.withBytes { bytes in
        let path = bytes.extracting(request.path)
        let method = bytes.extracting(request.methodName)
        if let denyIndex, denyIndex.hasMatch(peer, path: path, method: method) != false { return false }
        guard let allowIndex else { return true }
        return allowIndex.hasMatch(peer, path: path, method: method) == true
      }
  }

  /// A matching DENY rule refuses the call. Otherwise each list of ALLOW rules must have a match, and a peer from a guest site
  /// must also match a rule that names it.
  private func evaluate(_ facts: PolicyAttributes, _ request: (some RequestView)?) -> Decision {
    withBytes(request) { bytes in
      var evaluation = RuleEvaluation(facts: facts, request: request, allows: false)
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
    return withBytes(request) { RuleEvaluation(facts: facts, request: request, allows: false).firstMatch(in: rules, $0) }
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
