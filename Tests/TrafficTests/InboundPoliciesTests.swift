import Primitives
import SnapshotModel
import Testing

@testable import Traffic

/// What a workload asks of the calls that come to it.
@Suite struct InboundPoliciesTests {
  private static func workload(_ limit: LocalRateLimit?) throws -> LocalWorkload {
    let identity = try SPIFFEID.workload(trustDomain: "cluster.local", namespace: "default", serviceAccount: "reviews")
    var workload = LocalWorkload(
      workload: 0, identity: identity, address: "127.0.0.1", ports: [], outbound: 0, outboundPort: nil, isGateway: false,
      health: .healthy)
    workload.rateLimit = limit
    return workload
  }

  private static func limit(_ tokens: Int) -> LocalRateLimit {
    LocalRateLimit(
      bucket: LocalRateLimit.Bucket(maxTokens: tokens, fillInterval: .seconds(3600)), status: 430,
      responseHeaders: [HeaderOperations.Field(name: bytes("x-why"), value: bytes("busy"))], addsStanding: true)
  }

  /// Of applications with these keys.
  private static func limits(
    _ keys: [UInt64], _ pool: ConnectionPoolPolicy = ConnectionPoolPolicy(), after old: [ApplicationLimits] = []
  ) -> [ApplicationLimits] {
    let inbound = keys.map { key in
      let place = Endpoint.Place(
        key: key, address: "127.0.0.1", port: 9080, workload: 0, isLocal: true, mesh: nil, locality: Locality(parsing: ""))
      return Cluster(
        name: "inbound|9080||", service: nil, host: "127.0.0.1", port: 9080, subset: nil, protocol: .http, discovery: .listed,
        endpoints: [Endpoint(place, weight: 1, health: .healthy)], loadBalancer: LoadBalancerPolicy(), connectionPool: pool,
        outlierDetection: nil, tls: .disabled, destinationRule: nil)
    }
    return ApplicationLimits.of(inbound, after: old)
  }

  private static func admit(
    _ request: TestRequest?, _ policies: InboundPolicies? = nil, _ limits: ApplicationLimits? = nil
  ) -> Admission {
    var draws = SeededGenerator(seed: 1)
    return Admission(
      ofRequest: request != nil, by: policies, within: limits, at: .seconds(1), draws: &draws
    ) {
      InboundCall(
        request,
        PolicyAttributes(peer: nil, sourceAddress: [], remoteAddress: [], destinationAddress: [], destinationPort: 9080))
    }
  }

  @Test func `a workload of which nothing is said admits everything`() throws {
    #expect(InboundPolicies(try Self.workload(nil), after: nil) == nil)
    #expect(Self.admit(TestRequest()) == .admitted && Self.admit(nil) == .admitted)
  }

  @Test func `a rate is that of requests, and its refusal says what was asked for`() throws {
    let policies = InboundPolicies(try Self.workload(Self.limit(1)), after: nil)
    #expect(Self.admit(TestRequest(), policies) == .admitted)
    #expect(Self.admit(nil, policies) == .admitted)
    guard case .refused(let refusal) = Self.admit(TestRequest(), policies) else {
      Issue.record("the second request passed")
      return
    }
    #expect(refusal.answer.status == 430 && refusal.answer.flags == .rateLimited)
    #expect(
      refusal.fields.map { "\(text($0.name) ?? ""): \(text($0.value) ?? "")" } == [
        "x-ratelimit-limit: 1", "x-ratelimit-remaining: 0", "x-ratelimit-reset: 3600", "x-why: busy",
      ])
  }

  @Test func `what was counted goes on in the next state, unless the limit is another`() throws {
    let first = InboundPolicies(try Self.workload(Self.limit(1)), after: nil)
    #expect(Self.admit(TestRequest(), first) == .admitted)
    let same = InboundPolicies(try Self.workload(Self.limit(1)), after: first)
    #expect(Self.admit(TestRequest(), same) != .admitted)
    let other = InboundPolicies(try Self.workload(Self.limit(2)), after: same)
    #expect(Self.admit(TestRequest(), other) == .admitted)
  }

  @Test func `limits are held for requests and for connections, and a refused request takes no place`() throws {
    let limits = Self.limits([1], ConnectionPoolPolicy(maxConnections: 1, maxRequests: 1))[0]
    let policies = InboundPolicies(try Self.workload(Self.limit(1)), after: nil)
    #expect(Self.admit(TestRequest(), policies, limits) == .admitted)
    #expect(Self.admit(nil, nil, limits) == .admitted)
    let overflow = Admission.refused(Admission.Refusal(answer: LocalReply(.overflow)))
    #expect(Self.admit(TestRequest(), nil, limits) == overflow && Self.admit(nil, nil, limits) == overflow)
    limits.load.endRequest()
    limits.load.closedConnection()
    #expect(Self.admit(TestRequest(), policies, limits) != .admitted, "its rate is used up")
    #expect(limits.load.current == ClusterLoad())
  }

  @Test func `what an application carries stays with it when others come and go`() {
    let old = Self.limits([1, 2])
    #expect(Admission(ofRequestWithin: old[1]) == .admitted)
    let new = Self.limits([2, 3], after: old)
    #expect(new.map(\.load.current.activeRequests) == [1, 0])
  }
}
