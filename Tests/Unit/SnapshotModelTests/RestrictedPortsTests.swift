import Primitives
import SnapshotModel
import Testing

@Suite struct RestrictedPortsTests {
  private let web = AttributeTest(.principal, any: [.exact(Array("web".utf8))])
  private let admin = AttributeTest(.path, any: [.prefix(Array("/admin".utf8))])
  private let port80 = AttributeTest(.destinationPort, any: [.ports(80...80)])

  private func rules(_ tests: [[AttributeTest]]) -> AuthorizationRules {
    let origin = AuthorizationRule.Origin(namespace: "n", policy: "p", rule: 0)
    return AuthorizationRules(tests.map { AuthorizationRule(sources: [], operations: [], conditions: $0, origin: origin) })
  }

  private func restricted(allow: [[AttributeTest]]? = nil, deny: [[AttributeTest]]? = nil) -> PortSet {
    var access = AccessPolicies()
    access.requests.allow = allow.map(rules)
    access.requests.deny = deny.map(rules)
    return access.restrictedPorts
  }

  @Test func `a port is open only if every call of a stranger is admitted there`() {
    #expect(restricted() == .empty)
    #expect(restricted(allow: []) == .all)
    #expect(restricted(allow: [[]]) == .empty)
    #expect(restricted(allow: [[web], [port80]]) == PortSet.all.subtracting(PortSet([80])))
    #expect(restricted(allow: [[port80, admin]]) == .all)
  }

  @Test func `a denial restricts the ports at which it can meet a stranger`() {
    #expect(restricted(deny: [[web]]) == .empty)
    #expect(restricted(deny: [[admin, port80]]) == PortSet([80]))
    #expect(restricted(deny: [[AttributeTest(.principal, any: [], none: [.present])]]) == .all)
  }

  @Test func `mutual TLS and a required token restrict by themselves`() {
    var access = AccessPolicies()
    access.mutualTLS = MutualTLSRequirement(isStrict: false, exceptions: [81])
    access.tokens = [TokenRule(issuer: nil, keys: .inline([]))]
    #expect(access.restrictedPorts == PortSet([81]))
    access.tokens[0].isRequired = true
    #expect(access.restrictedPorts == .all)
  }
}
