import Testing

@testable import MeshCompiler
@testable import MeshObjects
@testable import SnapshotModel

@Suite struct ProxyEnvironmentTests {
  @Test(arguments: [
    ("environment: {}", "{}", "service.name=own team=all"),
    ("environment: {}", "{OTEL_RESOURCE_ATTRIBUTES: 'tier=web,broken,service.name=shop'}", "service.name=shop tier=web"),
    ("", "{OTEL_RESOURCE_ATTRIBUTES: tier=web}", "service.name=own"),
  ])
  func `spans get the resource that their provider detects`(detector: String, variables: String, expected: String) throws {
    let text = """
      apiVersion: v1
      kind: ConfigMap
      metadata: {name: istio, namespace: istio-system}
      data:
        mesh: |
          defaultConfig: {proxyMetadata: {OTEL_RESOURCE_ATTRIBUTES: team=all}}
          defaultProviders: {tracing: [spans]}
          extensionProviders:
          - {name: spans, opentelemetry: {service: spans.test, port: 4317, resourceDetectors: {\(detector)}}}
      ---
      {apiVersion: networking.istio.io/v1beta1, kind: ProxyConfig, metadata: {name: a}, spec: {environmentVariables: \(variables)}}
      """
    let telemetry = try Fixture.compile(text, [Fixture.workload("reviews")]).snapshot.localWorkloads[0].telemetry
    for receiver in [telemetry?.client.tracing?.receiver, telemetry?.server.tracing?.receiver] {
      let resource = try #require(receiver).resource(over: [("service.name", "own")])
      #expect(resource.map { "\($0.name)=\($0.value)" }.joined(separator: " ") == expected)
    }
  }
}
