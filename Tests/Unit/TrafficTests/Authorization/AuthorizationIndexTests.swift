import HTTPCodec
import Primitives
import SnapshotModel
import Testing

@testable import Traffic

@Suite struct AuthorizationIndexTests {
  private static let paths = ["/a", "/a/b", "/b", "/c/a", "/d"]
  private static let methods = ["GET", "PUT"]

  /// Mostly rules that the index decides, and some that only look so.
  private static func rule(_ random: inout SeededGenerator) -> AuthorizationRule {
    func value(_ pool: [String]) -> ValueMatch {
      let text = Array(pool[random.index(below: pool.count)].utf8)
      return random.chance(0.1) ? .suffix(text) : random.chance(0.5) ? .exact(text) : .prefix(text)
    }
    func operation() -> [AttributeTest] {
      [
        AttributeTest(.path, any: [value(paths)], none: random.chance(0.1) ? [value(paths)] : []),
        AttributeTest(.method, any: [value(methods)]),
      ]
    }
    return AuthorizationRule(
      sources: random.chance(0.1) ? [[AttributeTest(.namespace, any: [value(["shop"])])]] : [],
      operations: random.chance(0.2) ? [operation(), operation()] : [operation()],
      conditions: random.chance(0.1) ? operation() : [],
      origin: .init(namespace: "default", policy: "drawn", rule: 0))
  }

  @Test func `the index alone never allows a request that the rules deny`() throws {
    let facts = PolicyAttributes(peer: nil, sourceAddress: [], remoteAddress: [], destinationAddress: [], destinationPort: 80)
    var random = SeededGenerator(seed: 5)
    var shortcuts = 0
    for _ in 0..<500 {
      var policies = AccessPolicies().requests
      if random.chance(0.5) { policies.deny = AuthorizationRules((0..<5).map { _ in Self.rule(&random) }) }
      if random.chance(0.9) {
        policies.allow = AuthorizationRules((0..<random.index(below: 12)).map { _ in Self.rule(&random) }, admits: true)
      }
      let authorizer = Authorizer(policies)
      for path in Self.paths + ["/A", "/a/", "/a/..%2fb", "//a", "/d;x"] {
        let head = try #require(RequestHead(Array("GET".utf8), Array(path.utf8), authority: Array("a".utf8), [], bodyBytes: 0))
        guard authorizer.allowsByIndex(head, from: nil) else { continue }
        shortcuts += 1
        #expect(authorizer.decide(facts, head).isAllowed)
      }
    }
    #expect(shortcuts > 200)
  }
}
