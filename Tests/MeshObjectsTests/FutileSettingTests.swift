import Testing

@testable import MeshObjects

/// Valid settings that do not do what their authors expect.
@Suite struct FutileSettingTests {
  @Test(arguments: [("request", 2), ("response", 0)])
  func `the removal of an attempt's headers is named`(message: String, count: Int) {
    let text =
      "{apiVersion: networking.istio.io/v1, kind: VirtualService, metadata: {name: a}, spec: {hosts: [a], http: [{"
      + "headers: {\(message): {remove: [x-envoy-attempt-count, x-a, X-Envoy-Expected-Rq-Timeout-Ms]}}, "
      + "route: [{destination: {host: a}}]}]}}"
    #expect(Fixture.changeSet(text).findings.filter { $0.code == Finding.Code.notEnforced }.count == count)
  }
}
