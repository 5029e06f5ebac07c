import Testing

@testable import MeshObjects

@Suite struct OutsideHostTests {
  private static func entry(_ host: String) -> String {
    Fixture.object("ServiceEntry", "e", spec: "hosts: ['\(host)']\nports: [{number: 80, name: http, protocol: HTTP}]")
  }

  @Test(arguments: [
    ("hosts: [pay.test]", "", true), ("hosts: ['*.pay.test']", "", true), ("hosts: [pay.test]", entry("other.test"), true),
    ("hosts: [pay.test]\ngateways: [door, mesh]", "", true), ("hosts: [pay.test]\ngateways: [door]", "", false),
    ("hosts: [pay.test]", entry("pay.test"), false), ("hosts: [a.pay.test]", entry("*.pay.test"), false),
    ("hosts: [reviews]", "", false),
  ])
  func `rules for an outside name say that captured callers need a ServiceEntry`(hosts: String, other: String, isSaid: Bool) {
    let rules = Fixture.object("VirtualService", "v", spec: hosts + "\nhttp: [{directResponse: {status: 204}}]")
    let plan = Plan(applying: Fixture.changeSet(rules + other), to: [], settings: ReferenceRules.Settings())
    let said = plan.findings.filter { $0.code == Finding.Code.differentProxy && $0.path.description == "spec.hosts[0]" }
    #expect(said.map(\.severity) == (isSaid ? [.info] : []), "\(plan.findings)")
  }
}
