import Testing

@testable import MeshObjects

@Suite struct RouteWeightsTests {
  private static let head = "apiVersion: networking.istio.io/v1\nkind: VirtualService\nmetadata: {name: reviews}\n"

  private func object(_ text: String) throws -> MeshObject { try #require(Fixture.changeSet(text).objects.first) }

  /// The lines that a change of weights takes and adds.
  private func difference(_ text: String, _ weights: [String: Int], rule: Int = 0) throws -> [String] {
    let object = try object(text)
    let new = try RouteWeights(weights).written(into: object, rule: rule)
    #expect(try self.object(new).key == object.key)
    return LineDifference.lines(object.yaml, new).filter { !$0.hasPrefix(" ") }.map { $0.filter { $0 != " " } }
  }

  @Test func `weights change, and what else a rule says stays`() throws {
    let text =
      Self.head + """
        spec:
          hosts: [reviews]
          http:
          - match: [{headers: {end-user: {exact: jason}}}]
            route: [{destination: {host: reviews, subset: v2}}]
          - name: everybody-else
            timeout: 3s
            route:
            - {destination: {host: reviews, subset: v1}, weight: 90, headers: {request: {set: {x-way: a}}}}
            - {destination: {host: reviews, subset: v2}, weight: 10}
        """
    #expect(
      try difference(text, ["v1": 75, "v2": 25, "v3": 0], rule: 1) == ["-weight:90", "+weight:75", "-weight:10", "+weight:25"])
    #expect(try difference(text, ["v1": 90, "v2": 10], rule: 1) == [])
    #expect(throws: RouteWeights.Refusal.self) { try difference(text, ["v1": 100], rule: 2) }
  }

  @Test func `a version that is new comes in, and a subset that is not there goes`() throws {
    let text =
      Self.head + "spec: {hosts: [reviews], http: [{route: [{destination: {host: reviews, subset: v9, port: {number: 80}}}]}]}"
    let new = try object(try RouteWeights(["v1": 60, "v2": 40]).written(into: object(text), rule: 0))
    #expect(!new.yaml.contains("v9"))
    #expect(new.yaml.split(separator: "\n").filter { $0.contains("number: 80") }.count == 2)
  }

  @Test func `a rule that also sends elsewhere is left to its author`() throws {
    let text =
      Self.head
      + "spec: {hosts: [reviews], http: [{route: [{destination: {host: reviews}, weight: 50}, {destination: {host: b}, weight: 50}]}]}"
    #expect(throws: RouteWeights.Refusal.self) { try difference(text, ["v1": 100]) }
  }

  @Test func `an HTTPRoute shares out among its Services`() throws {
    let text = """
      apiVersion: gateway.networking.k8s.io/v1
      kind: HTTPRoute
      metadata: {name: reviews}
      spec:
        parentRefs: [{group: "", kind: Service, name: reviews, port: 9080}]
        rules: [{backendRefs: [{name: a, port: 9080, weight: 1}, {name: b, port: 9080, weight: 1}]}]
      """
    #expect(try difference(text, ["a": 30, "b": 70]) == ["-weight:1", "+weight:30", "-weight:1", "+weight:70"])
    #expect(try difference(text, ["a": 100]) == ["-weight:1", "+weight:100", "-weight:1", "+weight:0"])
    #expect(try RouteWeights.backends(of: object(text), rule: 0) == ["a", "b"])
    #expect(throws: RouteWeights.Refusal.self) { try difference(text, ["c": 100]) }
  }

  @Test(arguments: [["v1": 50], ["v1": 150, "v2": -50], [:]]) func `what is no share of all is refused`(weights: [String: Int])
  {
    #expect(throws: RouteWeights.Refusal.self) { try RouteWeights(weights) }
  }

  @Test func `what is made for a service without a rule is accepted`() throws {
    let weights = try RouteWeights(["v1": 90, "v2": 10])
    let text =
      weights.newDestinationRule("reviews", namespace: "shop", host: "reviews") + "---\n"
      + weights.newVirtualService("reviews", namespace: "shop", host: "reviews")
    let set = Fixture.changeSet(text)
    #expect(set.objects.map(\.key.description) == ["DestinationRule shop/reviews", "VirtualService shop/reviews"])
    #expect(set.findings.isEmpty, "\(set.findings)")
  }
}
