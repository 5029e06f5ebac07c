import Inspection
import Primitives
import Testing

/// The policy that `allow` keeps.
@Suite struct CallerPolicyTests {
  private static let empty = CallerPolicy(namespace: "shop", selecting: ("app", "db"))

  private static func parsed(_ bytes: some Sequence<UInt8>) throws -> JSONValue {
    try JSONValue(parsing: Array(bytes), limits: JSONValue.Limits(bytes: 4_096, depth: 16, values: 256))
  }

  private static func rules(_ policy: CallerPolicy) throws -> [JSONValue]? { try parsed(policy.json)["spec"]?["rules"]?.array }

  private static func stored(_ spec: String) throws -> JSONValue {
    try parsed(#"{"spec": {"selector": {"matchLabels": {"app": "db"}}, \#(spec)}}"#.utf8)
  }

  @Test func `callers of the same ports share a rule`() throws {
    var policy = Self.empty
    for (caller, ports) in [("web", Set<UInt16>()), ("stats", [9187]), ("batch", []), ("web", [])] {
      policy.admit([caller], at: ports)
    }
    let expected = """
      [{"from": [{"source": {"principals": ["batch", "web"]}}]},
       {"from": [{"source": {"principals": ["stats"]}}], "to": [{"operation": {"ports": ["9187"]}}]}]
      """
    #expect(try Self.rules(policy) == Self.parsed(expected.utf8).array)
  }

  @Test func `a rule goes with its last caller, since it would admit everybody`() throws {
    var policy = Self.empty
    policy.admit(["web"], at: [80])
    let removals = [policy.remove(["web"], at: [81]), policy.remove(["batch"], at: []), policy.remove(["web"], at: [])]
    #expect(removals == [false, false, true])
    #expect(try Self.rules(policy) == nil)
  }

  @Test(arguments: [
    #"{"from": [{"source": {"principals": ["web"]}}], "to": [{"operation": {"methods": ["GET"]}}]}"#,
    #"{"from": [{"source": {"principals": ["web"], "namespaces": ["shop"]}}]}"#,
    #"{"from": [{"source": {"principals": ["web"]}}], "when": [{"key": "source.ip", "values": ["10.0.0.1"]}]}"#,
  ]) func `a rule that somebody has written stays`(rule: String) throws {
    var policy = Self.empty
    let isAdopted = policy.adopt(try Self.stored(#""rules": [\#(rule)]"#))
    policy.admit(["web"], at: [])
    #expect(try isAdopted && Self.rules(policy)?.count == 2)
    _ = policy.remove(["web"], at: [])
    #expect(try Self.rules(policy) == [Self.parsed(rule.utf8)])
  }

  @Test func `the policy of a ServiceEntry is continued only for that entry`() throws {
    var (policy, other) = (CallerPolicy(namespace: "shop", serviceEntry: "db"), Self.empty)
    let stored = try Self.parsed(policy.json)
    let adopted = [policy.adopt(stored), other.adopt(stored)]
    #expect(adopted == [true, false] && stored["spec"]?["selector"] == nil)
  }

  @Test func `a policy of the same name that means something else is not continued`() throws {
    var (policy, other) = (Self.empty, CallerPolicy(namespace: "shop", selecting: ("app", "DB")))
    let adopted = [policy.adopt(try Self.stored(#""action": "DENY""#)), other.adopt(try Self.stored(#""action": "ALLOW""#))]
    #expect(adopted == [false, false])
  }
}
