import Consensus
import MeshObjects
import Primitives
import Testing

@testable import MeshActors
@testable import RateLimitControl
@testable import Traffic

@Suite struct RateLimitDomainsTests {
  @Test func `the worker node of a team borrows from the team's budgets, and from no other of that domain`() throws {
    let text =
      "{apiVersion: networking.istio.io/v1alpha3, kind: EnvoyFilter, metadata: {name: x, namespace: shop}, spec: {"
      + "configPatches: [{applyTo: HTTP_FILTER, patch: {operation: INSERT_FIRST, value: {name: envoy.filters.http.ratelimit, "
      + "typed_config: {'@type': a/envoy.extensions.filters.http.ratelimit.v3.RateLimit, domain: d, "
      + "rate_limit_service: {grpc_service: {envoy_grpc: {cluster_name: limits}}}}}}}]}}"
    let objects = ChangeSet([ConfigSource(name: "test.yaml", bytes: Array(text.utf8))]).objects
    let domains = RateLimitDomains(objects.map { StoredObject($0, created: 1) }, teams: ["shop"])
    let grant = WorkerGrant([WorkerGrant.Entry(namespace: try DNSLabel("shop"))])
    let allowed = ["shop/d", "d"].filter { domain in
      let budget = RateLimitMatch.budgetPrefix(ofDomain: domain) + Array("minute".utf8)
      return domains.allow(QuotaRequest(budget: budget, limit: 100, seconds: 60), under: grant)
    }
    #expect(allowed == ["shop/d"])
  }
}
