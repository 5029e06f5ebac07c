import MeshObjects
import Primitives
import SnapshotModel

/// Compiles the AuthorizationPolicies that apply to a workload into the rules that its proxy evaluates.
struct AuthorizationCompiler {
  struct Policy: Sendable {
    var key: ObjectKey
    var spec: AuthorizationPolicy
    var isDryRun = false
    /// The rules for requests and for connections, compiled when they first apply to a workload of this node.
    fileprivate(set) var rules: Lazy<Rules>?

    init(key: ObjectKey, spec: AuthorizationPolicy, isDryRun: Bool = false) {
      self.key = key
      self.spec = spec
      self.isDryRun = isDryRun
    }
  }

  final class Rules: Sendable {
    let requests: [AuthorizationRule]
    let connections: [AuthorizationRule]
    init(requests: [AuthorizationRule], connections: [AuthorizationRule]) {
      self.requests = requests
      self.connections = connections
    }
  }

  /// The mesh's external authorizers, by name.
  let authorizers: [String: ExternalAuthorizer]
  let trustDomains: TrustDomainNames

  enum Traffic { case requests, connections }

  /// Returns a copy of the policy whose rules are compiled on first use and then cached.
  func prepared(_ policy: Policy) -> Policy {
    var result = policy
    result.rules = Lazy { [self] in
      Rules(requests: compile(policy, .requests), connections: compile(policy, .connections))
    }
    return result
  }

  private func rules(of policy: Policy, _ traffic: Traffic) -> [AuthorizationRule] {
    guard let rules = policy.rules?.value else { return compile(policy, traffic) }
    return traffic == .requests ? rules.requests : rules.connections
  }

  /// Compiles the policies of one enforcement point. A call must pass the ALLOW policies of the workload and of each service
  /// separately. The policies with other actions are pooled.
  ///
  /// - Parameters:
  ///   - policies: the policies of the workload or Gateway, oldest first.
  ///   - services: the policies of each called service.
  func compile(_ policies: [Policy], atServices services: [[Policy]] = [], for traffic: Traffic) -> AuthorizationPolicies {
    func rules(_ action: AuthorizationPolicy.Action, _ policies: [Policy]) -> AuthorizationRules? {
      let some = policies.filter { $0.spec.action == action && !$0.isDryRun }
      return some.isEmpty ? nil : AuthorizationRules(some.flatMap { self.rules(of: $0, traffic) }, admits: action == .allow)
    }
    var seen: Set<ObjectKey> = []
    let all = services.isEmpty ? policies : (services.joined() + policies).filter { seen.insert($0.key).inserted }
    var result = AuthorizationPolicies()
    let custom = all.filter { $0.spec.action == .custom && !$0.isDryRun }
    result.external = external(custom, traffic)
    if traffic == .connections {
      let unasked = custom.filter { isAskedByHTTP($0.spec.provider ?? "") }
      result.closedAtHTTPPorts = connectionRules(of: unasked) { _ in true }
      result.closedAtUndeclaredPorts = connectionRules(of: unasked.filter(\.spec.target.isChosen)) { $0.coversConnections }
    }
    result.deny = rules(.deny, all)
    result.allow = rules(.allow, policies)
    result.allowAtServices = services.compactMap { rules(.allow, $0) }
    result.audit = rules(.audit, all)
    result.dryRun = all.filter(\.isDryRun).compactMap { dryRun($0, traffic) }
    return result
  }

  private func dryRun(_ policy: Policy, _ traffic: Traffic) -> DryRunPolicy? {
    let action: DryRunPolicy.Action
    switch policy.spec.action {
    case .allow: action = .allow
    case .deny: action = .deny
    case .audit, .custom: return nil
    }
    return DryRunPolicy(
      namespace: policy.key.namespace, name: policy.key.name, action: action,
      rules: AuthorizationRules(rules(of: policy, traffic), admits: action == .allow))
  }

  private func external(_ policies: [Policy], _ traffic: Traffic) -> [ExternalAuthorization] {
    let names = policies.map { $0.spec.provider ?? "" }.removingRepeats()
    return names.compactMap { name in
      let own = policies.filter { ($0.spec.provider ?? "") == name }
      // An HTTP authorizer cannot check TCP connections. Istio allows them all, and meshes rely on that, so only a rule that
      // lists a port blocks it. `GuardCoverage` reports the others.
      if traffic == .connections, isAskedByHTTP(name) {
        return connectionRules(of: own) { $0.isForWholePorts }.map {
          ExternalAuthorization(provider: name, authorizer: nil, rules: $0)
        }
      }
      return ExternalAuthorization(
        provider: name, authorizer: authorizers[name], rules: AuthorizationRules(own.flatMap { rules(of: $0, traffic) }))
    }
  }

  private func isAskedByHTTP(_ provider: String) -> Bool {
    if case .http? = authorizers[provider]?.form { true } else { false }
  }

  private func connectionRules(of policies: [Policy], where isMeant: (AuthorizationPolicy.Rule) -> Bool) -> AuthorizationRules?
  {
    let found = policies.flatMap { policy in
      rules(of: policy, .connections).filter { isMeant(policy.spec.rules[$0.origin.rule]) }
    }
    return found.isEmpty ? nil : AuthorizationRules(found)
  }

  private func compile(_ policy: Policy, _ traffic: Traffic) -> [AuthorizationRule] {
    policy.spec.rules.enumerated().compactMap { number, rule in
      let tests = RuleTests(namespace: policy.key.namespace, trustDomains: trustDomains)
      let sources = rule.from.map { tests.tests($0) }
      let operations = rule.to.map { tests.tests($0) }
      let conditions = rule.when.map { tests.test($0) }
      // Fail closed on a condition that cannot be evaluated: an ALLOW rule never matches, and a DENY rule drops the condition.
      let canEvaluate: (RuleTests.Test) -> Bool = { test in
        guard case .test(let test) = test else { return false }
        return traffic == .requests || !test.attribute.isOfRequests
      }
      let canEvaluateAll = (sources + operations + [conditions]).allSatisfy { $0.allSatisfy(canEvaluate) }
      if policy.spec.action == .allow && !canEvaluateAll { return nil }
      let kept: ([RuleTests.Test]) -> [AttributeTest] = { tests in
        tests.filter(canEvaluate).compactMap { if case .test(let test) = $0 { test } else { nil } }
          .map { $0.widened(inRuleThatAllows: policy.spec.action == .allow) }
      }
      return AuthorizationRule(
        sources: sources.map(kept), operations: operations.map(kept), conditions: kept(conditions),
        origin: .init(namespace: policy.key.namespace, policy: policy.key.name, rule: number))
    }
  }
}

/// The mesh's trust domain and its aliases.
struct TrustDomainNames: Hashable {
  /// The mesh's own trust domain comes first.
  let names: [String]

  init(own: String, aliases: [String]) { names = [own] + aliases.filter { $0 != own } }

  /// Expands a policy's principal to its equivalents under the trust domain's aliases.
  func principals(_ principal: String) -> [String] {
    guard let slash = principal.utf8.firstIndex(of: ASCII.slash) else { return [principal] }
    let domain = String(principal[..<slash])
    let rest = principal[slash...]
    if domain == "*" { return [principal] }
    if domain.hasPrefix("*") {
      // A wildcard that covers one of the mesh's names covers all of them.
      let fits = names.contains { $0.hasSuffix(domain.dropFirst()) }
      return [principal] + (fits ? names.map { $0 + rest } : [])
    }
    return names.contains(domain) || domain == "cluster.local" ? names.map { $0 + rest } : [principal]
  }

  func domains(_ domain: String) -> [String] { names.contains(domain) ? names : [domain] }
}
