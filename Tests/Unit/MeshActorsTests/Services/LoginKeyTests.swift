import Cluster
import MeshObjects
import Primitives
import SnapshotModel
import Testing
import Traffic

@testable import LoginControl
@testable import MeshActors

@Suite struct LoginKeyTests {
  @Test func `the key of cookies changes when a node is forgotten, and only then`() throws {
    let seal = SecretSeal(joinSecret: [1, 2, 3], cluster: try DNSLabel("test"))
    let first = try #require(CookieKey.successor(of: nil, members: ["n1", "n2"], seal))
    #expect(CookieKey.successor(of: first, members: ["n1", "n2"], seal) == nil)
    let grown = try #require(CookieKey.successor(of: first, members: ["n1", "n2", "n3"], seal))
    let shrunk = try #require(CookieKey.successor(of: grown, members: ["n1", "n2"], seal))
    let key = try #require(first.key(named: "a", seal))
    #expect(grown.key(named: "a", seal) == key)
    #expect(shrunk.key(named: "a", seal) != key)
    #expect(first.key(named: "b", seal) != key)
  }

  @Test func `logouts merge in any order, and end`() {
    let (early, late) = (LoginID(high: 1, low: 2), LoginID(high: 3, low: 9))
    var (one, other) = (RevokedLogins(early, until: 100), RevokedLogins(late, until: 10_000))
    #expect(one.digest(at: 0) != other.digest(at: 0))
    #expect(one.merge(other, at: 0).count == 1)
    #expect(other.merge(one, at: 0).count == 1)
    #expect(one == other)
    one.merge(other, at: 5_000)
    #expect(!one.contains(early) && one.contains(late))
    #expect(one.digest(at: 5_000) == other.digest(at: 5_000))
  }

  @Test func `a safe start closes the routes of a policy that it leaves out`() throws {
    let text = """
      {apiVersion: gateway.envoyproxy.io/v1alpha1, kind: SecurityPolicy, metadata: {name: a, namespace: default},
       spec: {targetRef: {kind: VirtualService, name: web}, basicAuth: {users: {name: users}}}}
      """
    let policy = try MeshObject.decode(canonical: Array(text.utf8))
    let logins = LoginAttachments(ClosedGuards(for: [policy], beside: []).objects, teams: []).logins
    #expect(logins.map { $0.problem?.contains("safe start") } == [true])
    #expect(!ClosedGuards.mayFallBack(policy.key))
  }
}
