import Primitives
import SnapshotModel
import Testing

@testable import Traffic

/// What a workload asks of the calls that come to it.
@Suite struct InboundPoliciesTests {
  private static func workload() throws -> LocalWorkload {
    let identity = try SPIFFEID.workload(trustDomain: "cluster.local", namespace: "default", serviceAccount: "reviews")
    return LocalWorkload(
      workload: 0, identity: identity, address: "127.0.0.1", ports: [], outbound: 0, outboundPort: nil, isGateway: false,
      health: .healthy)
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

  @Test func `a workload of which nothing is said admits everything`() throws {
    #expect(InboundPolicies(try Self.workload()) == nil)
  }

  @Test func `a list of steps has them in their order`() {
    var steps = AdmissionSteps()
    for step in AdmissionStep.allCases.reversed() { steps.insert(step) }

    for step in AdmissionStep.allCases {
      #expect(steps.first == step)
      steps.removeFirst()
    }
    #expect(steps.isEmpty && steps.first == nil)
  }

  @Test func `limits are held for requests and for connections, and a refused call takes no place`() {
    let limits = Self.limits([1], ConnectionPoolPolicy(maxConnections: 1, maxRequests: 1))[0]
    #expect(limits.acquire(forRequest: true) == nil && limits.acquire(forRequest: false) == nil)
    let overflow = Admission.Refusal(.overflow)
    #expect(limits.acquire(forRequest: true) == overflow && limits.acquire(forRequest: false) == overflow)
    limits.load.endRequest()
    limits.load.closedConnection()
    #expect(limits.load.current == ClusterLoad())
  }

  @Test func `what an application carries stays with it when others come and go`() {
    let old = Self.limits([1, 2])
    #expect(old[1].acquire(forRequest: true) == nil)
    let new = Self.limits([2, 3], after: old)
    #expect(new.map(\.load.current.activeRequests) == [1, 0])
  }
}
