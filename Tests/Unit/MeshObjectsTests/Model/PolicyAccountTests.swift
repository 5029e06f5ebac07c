import Testing

@testable import MeshObjects

@Suite struct PolicyAccountTests {
  private static func singlesOutDefault(_ rule: String, in namespace: String = "shop") throws -> Bool {
    let text = """
      apiVersion: security.istio.io/v1
      kind: AuthorizationPolicy
      metadata: {name: a, namespace: \(namespace)}
      spec: {rules: [\(rule)]}
      """
    return try #require(Fixture.changeSet(text).objects.first).singlesOut(account: "default", of: "shop")
  }

  @Test(arguments: [
    ("cluster.local/ns/shop/sa/default", true), ("*/ns/shop/sa/default", true), ("*/sa/default", true),
    ("cluster.local/ns/shop/sa/def*", true), ("cluster.local/ns/shop/sa/*", false), ("*", false),
    ("cluster.local/ns/bank/sa/default", false), ("cluster.local/ns/shop/sa/default-2", false), ("*/sa/web", false),
  ])
  func `a principal counts if it tells the account from the others`(principal: String, counts: Bool) throws {
    #expect(try Self.singlesOutDefault("{from: [{source: {principals: ['\(principal)']}}]}", in: "bank") == counts)
  }

  @Test func `negations, conditions and bare accounts count too`() throws {
    #expect(try Self.singlesOutDefault("{from: [{source: {notServiceAccounts: [shop/default]}}]}", in: "bank"))
    #expect(try Self.singlesOutDefault("{when: [{key: source.principal, notValues: [cluster.local/ns/shop/sa/default]}]}"))
    #expect(try Self.singlesOutDefault("{from: [{source: {serviceAccounts: [default]}}]}"))
    #expect(try !Self.singlesOutDefault("{from: [{source: {serviceAccounts: [default]}}]}", in: "bank"))
  }
}
