import Primitives
import TestSupport
import Testing

@testable import MeshCompiler
@testable import MeshObjects
@testable import SnapshotModel

/// Limits for the whole mesh, as Istio's task "Enabling Rate Limits using Envoy" has them written.
@Suite struct MeshRateLimitTests {
  static let byRoute = """
        - applyTo: HTTP_ROUTE
          match: { context: GATEWAY, routeConfiguration: { vhost: { name: "*:8080", route: { name: api } } } }
          patch:
            operation: MERGE
            value:
              route:
                rate_limits:
                - actions:
                  - header_value_match:
                      descriptor_key: PATH
                      descriptor_value: api
                      headers:
                        - name: ":path"
                          safe_regex_match: { google_re2: {}, regex: "/api/v1/products/[1-9]{1,2}" }
    """

  static let limits = """
    ---
    apiVersion: v1
    kind: ConfigMap
    metadata: { name: ratelimit-config }
    data:
      config.yaml: |
        domain: ratelimit
        descriptors:
          - key: PATH
            value: "/productpage"
            rate_limit: { unit: minute, requests_per_unit: 1 }
          - key: PATH
            value: "api"
            rate_limit: { unit: minute, requests_per_unit: 2 }
          - key: PATH
            rate_limit: { unit: minute, requests_per_unit: 100 }

    """

  private func policy(_ text: String, route: String = "default") throws -> RateLimitPolicy? {
    let gateway = try Fixture.workload(
      nil, "gw", namespace: "istio-system", labels: ["istio": "ingressgateway"], isGateway: true)
    let listener = GatewayListener(
      port: 8080, gateways: [], localWorkload: 0, table: RouteTable(ports: [], fallback: .notFound))
    let place = PatchedRoute.Place(PatchSite(listener), RouteNames(virtualHost: "*:8080", route: route))
    return try Fixture.compile(text, [gateway]).snapshot.localWorkloads.first?.patches.flatMap {
      PatchedRoute($0, at: place).globalLimits.first
    }
  }

  @Test func `the task's files give a gateway its limits`() throws {
    let text =
      Self.limits + RateLimitTask.filter("a", RateLimitTask.insertion) + RateLimitTask.filter("b", RateLimitTask.byPath)
      + RateLimitTask.filter("c", Self.byRoute)
    #expect(Fixture.changeSet(text).findings.isEmpty, "\(Fixture.changeSet(text).findings)")
    let policy = try #require(try policy(text))
    #expect(policy.filter.domain == "ratelimit" && policy.filter.deniesOnFailure && policy.filter.timeout == .seconds(10))
    #expect(try #require(try self.policy(text, route: "api")).rules != policy.rules)
    let path = RateLimitAction.requestHeader(name: Array(":path".utf8), key: Array("PATH".utf8), skipIfAbsent: false)
    #expect(policy.rules == [RateLimitDescriptorRule(actions: [path])])
    let root = try #require(policy.limits).root
    #expect(root.exact.mapValues { $0.limit?.requests }.values.compactMap { $0 }.sorted() == [1, 2])
    #expect(root.others[Array("PATH".utf8)]?.limit == RateLimit(requests: 100, unit: .minute))
  }

  @Test func `other workloads, and a filter or rules alone, have none`() throws {
    #expect(try policy(RateLimitTask.filter("a", RateLimitTask.insertion)) == nil)
    #expect(try policy(RateLimitTask.filter("b", RateLimitTask.byPath)) == nil)
    #expect(
      try policy(RateLimitTask.filter("a", RateLimitTask.insertion + "\n" + RateLimitTask.byPath, selector: "app: other"))
        == nil)
  }

  private func findings(_ patches: String) -> [String] {
    Fixture.changeSet(RateLimitTask.filter("a", patches)).findings.map(\.description)
  }

  @Test func `what is not understood is said`() {
    let metadata = RateLimitTask.byPath.replacing(
      "request_headers: { header_name: \":path\", descriptor_key: PATH }",
      with: "metadata: {descriptor_key: a, source: ROUTE_ENTRY}")
    #expect(findings(metadata).contains { $0.contains("actions[0].metadata") && $0.contains("not enforced") })
    #expect(
      findings(RateLimitTask.byPath.replacing("header_name", with: "header_nam")).contains {
        $0.contains("did you mean 'header_name'")
      })
    #expect(
      findings(RateLimitTask.insertion.replacing("failure_mode_deny", with: "failure_mode_deni")).contains {
        $0.contains("did you mean")
      })
  }

  @Test(arguments: [
    ("unit: minute,", "unit: fortnight,", "'fortnight' is not one of second, minute"),
    ("unit: minute,", "", "required: one of"),
    ("value: \"api\"", "value: \"/productpage\"", "stand twice"), ("- key: PATH", "- kex: PATH", "unknown field 'kex'"),
    ("requests_per_unit: 1 ", "requests_per_unit: -1 ", "out of range"),
  ])
  func `slips in the limits are found`(written: String, slip: String, message: String) {
    let findings = Fixture.changeSet(Self.limits.replacing(written, with: slip)).findings.map(\.description)
    #expect(findings.contains { $0.contains(message) && $0.contains("data[config.yaml]") }, "\(findings)")
  }

  @Test func `a ConfigMap for something else is left alone`() {
    let text = Self.limits.replacing("descriptors:", with: "descriptors_of: [")
    #expect(Fixture.changeSet(text).findings.isEmpty)
  }
}
