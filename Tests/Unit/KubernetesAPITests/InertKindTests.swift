import Consensus
import Primitives
import Testing

@testable import KubernetesAPI

@Suite struct InertKindTests {
  private static let deployment = """
    {'metadata': {'name': 'a'}, 'spec': {'selector': {'matchLabels': {'app': 'a'}}, 'template':
    {'metadata': {'labels': {'app': 'a'}}, 'spec': {'containers': [{'name': 'a', 'env': [{'name': 'A', 'value': '1'}]}]}}}}
    """

  private func refusal(of text: String, as kind: String) -> StatusError.Reason? {
    KubernetesAPITests.refusal { try ObjectValidation.check(json(text), replacing: nil, as: resource(kind), in: Catalog()) }
  }

  @Test func `every inert kind is written with a warning, by administrators alone`() throws {
    let canary = try #require(APIUser(name: "a", role: .canary, readsSecrets: false))
    for resource in InertKind.resources {
      let warning = try #require(resource.inertWarning(for: json("{'metadata': {'name': 'a'}}")))
      #expect(warning.hasPrefix(resource.inertKind?.isGuard == true ? "MESH0011" : "MESH0002"))
      #expect(canary.denial(of: .create, on: resource) != nil)
    }
  }

  @Test func `a custom resource that filters packets is a dropped guard`() throws {
    let policies = Resource("cilium.io", "CiliumNetworkPolicy", .auxiliary)
    #expect(policies.inertWarning(for: [:])?.hasPrefix("MESH0011") == true)
    #expect(
      try policies.inertWarning(for: json("{'metadata': {'annotations': {'mesh-node.io/enforced-elsewhere': 'true'}}}")) == nil)
  }

  @Test func `a network policy is refused, unless it is stored or its Namespace is annotated`() throws {
    let policy = try json("{'metadata': {'name': 'a'}, 'spec': {'podSelector': {}}}")
    let waiving = try json("{'metadata': {'annotations': {'mesh-node.io/enforced-elsewhere': 'true'}}}")
    func isRefused(over old: JSONValue?, in namespace: JSONValue?) -> Bool {
      KubernetesAPITests.refusal {
        try ObjectValidation.check(policy, replacing: old, as: resource("NetworkPolicy"), in: Catalog(), namespace: namespace)
      } != nil
    }
    #expect(isRefused(over: nil, in: nil) && !isRefused(over: policy, in: nil) && !isRefused(over: nil, in: waiving))
  }

  @Test func `selectors, containers and names are checked`() {
    #expect(refusal(of: Self.deployment, as: "Deployment") == nil)
    for (old, new) in [
      ("'1'", "1"), ("'labels': {'app': 'a'}", "'labels': {}"), ("'selector'", "'a'"), ("'containers'", "'a'"),
    ] {
      #expect(refusal(of: Self.deployment.replacing(old, with: new), as: "Deployment") == .invalid)
    }
    #expect(refusal(of: "{'metadata': {'name': 'system:A'}}", as: "ClusterRole") == nil)
    #expect(refusal(of: "{'metadata': {'name': 'a/b'}}", as: "ClusterRole") == .invalid)
  }

  @Test func `a strategic patch merges containers and their variables by name`() throws {
    let patch = "{'spec': {'template': {'spec': {'containers': [{'name': 'a', 'env': [{'name': 'B'}]}]}}}}"
    let patched = try StrategicMergePatch(schema: resource("Deployment").mergeSchema).apply(
      json(patch), to: json(Self.deployment))
    let containers = patched?.items(at: "spec", "template", "spec", "containers") ?? []
    #expect(containers.map { $0.items(at: "env").map { $0.string(at: "name") } } == [["A", "B"]])
  }

  @Test func `a hook has ended, and a test has not passed`() throws {
    for (hook, condition, phase) in [("pre-install", "Complete", "Succeeded"), ("post-install, test", "Failed", "Failed")] {
      let object = try json("{'metadata': {'annotations': {'helm.sh/hook': '\(hook)'}}}")
      #expect(
        InertStatus.initial(of: object, kind: "Job", at: 0)?.items(at: "conditions").first?.string(at: "type") == condition)
      #expect(InertStatus.initial(of: object, kind: "Pod", at: 0)?.string(at: "phase") == phase)
    }
  }

  @Test func `a workload of the same name need not have every label`() throws {
    let selector = PodSelector(of: try json(Self.deployment))
    #expect(selector.matches(["app": "a", "b": "c"]) && !selector.matches([:]))
    #expect(selector.matches([:], ignoringAbsent: true) && !selector.matches(["app": "b"], ignoringAbsent: true))
  }

  @Test func `a definition is kept without the parts that cannot be served`() throws {
    let text = """
      {'metadata': {'name': 'as.example.com'}, 'spec': {'group': 'example.com', 'scope': 'Cluster', 'names': {'plural': 'as',
      'kind': 'A'}, 'conversion': {'strategy': 'Webhook'}, 'versions': [{'name': 'v1', 'served': true},
      {'name': 'v2', 'served': true, 'storage': true}]}}
      """
    let converted = CustomResourceDefinition(try json(text))
    #expect(converted.resource(writtenAt: LogIndex(1)).versions == ["v2"] && converted.limitation != nil)
    let builtIn = CustomResourceDefinition(try json(text.replacing("example.com", with: "networking.istio.io")))
    #expect(builtIn.isOfBuiltInKind && !converted.isOfBuiltInKind)
    #expect([converted, builtIn].allSatisfy { $0.problems(replacing: nil, in: Catalog()).isEmpty })
  }
}
