import Consensus
import Primitives
import Testing

@testable import KubernetesAPI

/// A definition makes the API store any kind, also one that is meant to restrict access.
@Suite struct CustomGuardTests {
  private func refusal(of new: String, replacing old: String? = nil) throws -> StatusError.Reason? {
    var policies = Resource("kuadrant.io", "AuthPolicy", .auxiliary)
    policies.definitionVersion = LogIndex(1)
    let (object, stored) = (try json(new), try old.map(json))
    return KubernetesAPITests.refusal { try ObjectValidation.check(object, replacing: stored, as: policies, in: Catalog()) }
  }

  @Test func `such a resource is refused, unless it is stored already or enforced elsewhere`() throws {
    let policy = "{'metadata': {'name': 'a'}, 'spec': {'basicAuth': {}}}"
    #expect(try refusal(of: policy) == .invalid)
    #expect(try refusal(of: policy.replacing("'a'", with: "'a', 'labels': {'b': 'c'}"), replacing: policy) == nil)
    #expect(
      try refusal(of: policy.replacing("'a'", with: "'a', 'annotations': {'mesh-node.io/enforced-elsewhere': 'true'}")) == nil)
  }
}
