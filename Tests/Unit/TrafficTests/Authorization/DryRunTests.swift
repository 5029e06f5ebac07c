import Primitives
import SnapshotModel
import Testing

@testable import Traffic

/// What is said of policies that are only tried.
@Suite struct DryRunTests {
  private static func rules(_ name: String, _ paths: [String]) -> AuthorizationRules {
    AuthorizationRules(
      paths.enumerated().map { number, path in
        AuthorizationRule(
          sources: [], operations: [[AttributeTest(.path, any: [.exact(bytes(path))])]], conditions: [],
          origin: .init(namespace: "foo", policy: name, rule: number))
      })
  }

  private static func tried(_ name: String, _ action: DryRunPolicy.Action, _ paths: String...) -> DryRunPolicy {
    DryRunPolicy(namespace: "foo", name: name, action: action, rules: rules(name, paths))
  }

  /// What was decided and what would have been, for one path.
  private static func ask(_ path: String, _ policies: AuthorizationPolicies) -> (isAllowed: Bool, DryRunResult) {
    let facts = PolicyAttributes(peer: nil, sourceAddress: [], remoteAddress: [], destinationAddress: [], destinationPort: 80)
    let request = TestRequest("GET", path)
    let decision = Authorizer(policies).decide(facts, request)
    return (decision.isAllowed, Authorizer(policies).dryRun(facts, request, after: decision))
  }

  @Test func `policies that deny are counted each, and named by the first that matches`() {
    var policies = AuthorizationPolicies()
    policies.dryRun = [Self.tried("a", .deny, "/none", "/headers"), Self.tried("b", .deny, "/headers", "/b")]
    let (isAllowed, both) = Self.ask("/headers", policies)
    #expect(isAllowed && both.policies == [false, false] && both.allow == nil)
    #expect(both.deny?.isAllowed == false && both.deny?.rule?.description == "ns[foo]-policy[a]-rule[1]")
    #expect(Self.ask("/b", policies).1.policies == [true, false])
    let neither = Self.ask("/ip", policies).1
    #expect(neither.policies == [true, true] && neither.deny == DryRunResult.Verdict(isAllowed: true, rule: nil))
  }

  @Test func `a policy that allows denies what no policy lets in`() {
    var policies = AuthorizationPolicies()
    policies.dryRun = [Self.tried("a", .allow, "/a"), Self.tried("b", .allow, "/b"), Self.tried("nothing", .allow)]
    #expect(Self.ask("/a", policies).1.policies == [true, nil, nil])
    #expect(Self.ask("/c", policies).1.policies == [false, false, false])
    #expect(Self.ask("/c", policies).1.allow == DryRunResult.Verdict(isAllowed: false, rule: nil))
    policies.allow = Self.rules("in force", ["/c"])
    #expect(Self.ask("/c", policies).1.policies == [nil, nil, nil], "it stays allowed")
    #expect(Self.ask("/b", policies).1.policies == [nil, true, nil], "it would be let in")
  }

  @Test func `what a policy in force denies never gets to those that allow`() {
    var policies = AuthorizationPolicies()
    policies.deny = Self.rules("in force", ["/a"])
    policies.dryRun = [Self.tried("allow", .allow, "/a"), Self.tried("deny", .deny, "/a")]
    let (isAllowed, result) = Self.ask("/a", policies)
    #expect(!isAllowed && result.policies == [nil, false] && result.allow == nil && result.deny?.isAllowed == false)
  }

  @Test func `a call is audited whatever is decided about it`() {
    var policies = AuthorizationPolicies()
    policies.audit = Self.rules("watch", ["/a", "/b"])
    policies.deny = Self.rules("in force", ["/b"])
    let facts = PolicyAttributes(peer: nil, sourceAddress: [], remoteAddress: [], destinationAddress: [], destinationPort: 80)
    let found = ["/a", "/b", "/c"].map { path in
      let request = TestRequest("GET", path)
      let rule = Authorizer(policies).audit(facts, request)?.description ?? "-"
      return "\(Authorizer(policies).decide(facts, request).isAllowed) \(rule)"
    }
    #expect(found == ["true ns[foo]-policy[watch]-rule[0]", "false ns[foo]-policy[watch]-rule[1]", "true -"])
  }

  /// Whatever is tried, the answer is the same.
  @Test func `a dry run changes no decision`() {
    var random = SeededGenerator(seed: 18)
    let paths = ["/a", "/b", "/c", "/d"]
    for _ in 0..<500 {
      var policies = AuthorizationPolicies()
      if random.next() % 2 == 0 { policies.deny = Self.rules("deny", paths.filter { _ in random.next() % 3 == 0 }) }
      if random.next() % 2 == 0 { policies.allow = Self.rules("allow", paths.filter { _ in random.next() % 3 == 0 }) }
      let before = paths.map { Self.ask($0, policies).isAllowed }
      for number in 0..<random.next() % 4 {
        let some = paths.filter { _ in random.next() % 2 == 0 }
        policies.dryRun.append(
          DryRunPolicy(
            namespace: "foo", name: "\(number)", action: random.next() % 2 == 0 ? .deny : .allow,
            rules: Self.rules("\(number)", some)))
      }
      for (path, isAllowed) in zip(paths, before) {
        let (now, result) = Self.ask(path, policies)
        #expect(now == isAllowed)
        // In force, the same policies decide what they have foretold.
        var enforced = policies
        for action in DryRunPolicy.Action.allCases {
          let tried = policies.dryRun.filter { $0.action == action }.map(\.rules.rules)
          if tried.isEmpty { continue }
          let before = action == .deny ? enforced.deny : enforced.allow
          let all = AuthorizationRules((before?.rules ?? []) + tried.joined())
          if action == .deny { enforced.deny = all } else { enforced.allow = all }
        }
        let foretold = !result.policies.contains(false) && (isAllowed || result.allow?.isAllowed == true)
        #expect(Self.ask(path, enforced).isAllowed == foretold)
      }
    }
  }
}
