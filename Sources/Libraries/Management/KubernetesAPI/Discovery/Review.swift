import MeshObjects
import Primitives

/// The review requests that `kubectl auth can-i` and `kubectl auth whoami` send.
enum Review: String {
  case access = "SelfSubjectAccessReview"
  case rules = "SelfSubjectRulesReview"
  case user = "SelfSubjectReview"

  func status(for spec: JSONValue, _ user: APIUser, _ catalog: Catalog) -> JSONValue {
    switch self {
    case .access:
      guard let reason = Self.denial(of: spec, user, catalog) else { return ["allowed": true] }
      return ["allowed": false, "reason": .string(reason)]
    case .rules:
      let place = ObjectName(namespace: spec.string(at: "namespace"), name: "")
      let rules = catalog.resources.compactMap { resource -> JSONValue? in
        let verbs = resource.verbs.filter { Self.denial(of: $0, on: resource, place, user) == nil }.map(\.rawValue)
        if verbs.isEmpty { return nil }
        return ["verbs": .strings(verbs), "apiGroups": [.string(resource.group)], "resources": [.string(resource.plural)]]
      }
      return [
        "resourceRules": .array(rules), "nonResourceRules": [["verbs": ["get"], "nonResourceURLs": ["*"]]], "incomplete": false,
      ]
    case .user:
      return [
        "userInfo": ["username": .string(user.name), "groups": ["mesh-node:\(user.role.rawValue)", "system:authenticated"]]
      ]
    }
  }

  /// Also denies Ingress writes to teams, since validation refuses any of theirs that a controller would serve.
  private static func denial(of verb: Verb, on resource: Resource, _ object: ObjectName, _ user: APIUser) -> String? {
    if let denial = user.denial(of: verb, on: resource, object) { return denial.reason }
    guard user.isTeam, resource.configurationKind == .ingress, [.create, .update, .patch].contains(verb) else { return nil }
    return "an Ingress takes any host of the shared gateway; a team writes a VirtualService or an HTTPRoute"
  }

  private static func denial(of spec: JSONValue, _ user: APIUser, _ catalog: Catalog) -> String? {
    guard let asked = spec["resourceAttributes"] else {
      return spec.string(at: "nonResourceAttributes", "verb") == "get" ? nil : "paths without a resource are only read"
    }
    func matches(_ field: String, _ value: String) -> Bool { [value, "*"].contains(asked.string(at: field)) }
    let resources = catalog.resources.filter { matches("group", $0.group) && matches("resource", $0.plural) }
    let verbs = Verb.allCases.filter { matches("verb", $0.rawValue) }
    if resources.isEmpty || verbs.isEmpty { return "mesh-node has no such resource or verb" }
    let object = ObjectName(namespace: asked.string(at: "namespace"), name: asked.string(at: "name"))
    let subresource = asked.string(at: "subresource")
    for resource in resources {
      let isStatus = subresource == "status" && resource.hasStatusSubresource
      let ofSubresource = isStatus ? Resource.statusVerbs : []
      let served = subresource.isEmpty ? resource.verbs : ofSubresource
      for verb in verbs {
        guard served.contains(verb) else { return "mesh-node does not offer this for \(resource.qualifiedName)" }
        if let reason = denial(of: verb, on: resource, object, user) { return reason }
      }
    }
    return nil
  }
}
