import Testing

@testable import Commands

@Suite struct ProxyVariablesTests {
  @Test func `HTTPS goes through the mesh unless a proxy for it is inherited`() {
    func names(_ inherited: [String: String]) -> Set<String> { Set(ProxyVariables.leading(to: "own", besides: inherited).keys) }
    for inherited in [[:], ["https_proxy": ""]] {
      #expect(names(inherited) == ["http_proxy", "HTTP_PROXY", "https_proxy", "HTTPS_PROXY"])
    }
    for name in ["https_proxy", "HTTPS_PROXY", "ALL_PROXY"] {
      #expect(names([name: "company"]) == ["http_proxy", "HTTP_PROXY"])
    }
  }

  @Test func `the proxy of an outer workload is not inherited`() {
    var environment = ["MESH_WORKLOAD": "shell", "http_proxy": "outer", "https_proxy": "outer", "HTTPS_PROXY": "company"]
    ProxyVariables.remove(from: &environment)
    #expect(environment == ["MESH_WORKLOAD": "shell", "HTTPS_PROXY": "company"])
  }
}
