import Primitives

/// The policy objects that `expose` options can create for a host.
package enum HostPolicy: CaseIterable {
  case login, users, sources, body, rate, compression

  /// A policy cannot target an Istio Gateway, so it selects the gateway workload and is in that workload's namespace.
  package func key(at gateway: ObjectKey) -> ObjectKey {
    let name = gateway.name
    let namespace = gateway.namespace
    let place = gateway.kind == .gateway ? GatewayDefinition.defaultNamespace : namespace
    return switch self {
    case .login: ObjectKey(kind: .securityPolicy, namespace: namespace, name: "\(name).login")
    case .users: ObjectKey(kind: .authorizationPolicy, namespace: place, name: "\(name).users")
    case .sources: ObjectKey(kind: .authorizationPolicy, namespace: place, name: "\(name).sources")
    case .body: ObjectKey(kind: .envoyFilter, namespace: place, name: "\(name).body")
    case .rate: ObjectKey(kind: .envoyFilter, namespace: place, name: "\(name).rate")
    case .compression: ObjectKey(kind: .backendTrafficPolicy, namespace: namespace, name: "\(name).compression")
    }
  }

  static func target(_ gateway: ObjectKey) -> YAMLNode {
    .map([("group", .text(gateway.kind.group)), ("kind", .text("Gateway")), ("name", .text(gateway.name))])
  }

  static func secret(of host: String, in namespace: String, isOfPasswords: Bool) -> ObjectKey {
    ObjectKey(kind: .secret, namespace: namespace, name: "\(Exposure.name(of: host)).\(isOfPasswords ? "passwords" : "client")")
  }

  /// The values of a claim that the `users` policy admits.
  static func admitted(by claim: String, in policy: YAMLNode?) -> [String] {
    let conditions: [YAMLNode] = policy?.nodes(at: ["spec", "rules"]).first?.nodes(at: ["when"]) ?? []
    return conditions.map { DocumentTree($0) }.filter { $0["key"].text == "request.auth.claims[\(claim)]" }.flatMap {
      $0["notValues"].texts
    }
  }

  /// The command-line options that correspond to a stored policy.
  func words(for policy: YAMLNode) -> [String] {
    func texts(_ path: ArraySlice<String>) -> [String] { policy.nodes(at: path).compactMap { DocumentTree($0).text } }
    func option(_ name: HostOptions.Name, _ values: [String]) -> [String] {
      let shown = values.map { $0.contains(",") ? JSONText.quoted($0) : $0 }
      return values.isEmpty ? [] : ["\(name.rawValue)=\(shown.joined(separator: ","))"]
    }
    let filter: ArraySlice<String> = ["spec", "configPatches", "patch", "value", "typed_config"]
    switch self {
    case .login:
      return option(.login, texts(["spec", "oidc", "provider", "issuer"]))
        + (policy["spec"]?["basicAuth"] == nil ? [] : ["passwords"])
    case .users:
      return option(.allowUser, Self.admitted(by: "email", in: policy))
        + option(.allowGroup, Self.admitted(by: "groups", in: policy))
    case .sources: return option(.allowFrom, texts(["spec", "rules", "from", "source", "notRemoteIpBlocks"]))
    case .body: return option(.maxBody, texts(filter + ["max_request_bytes"]))
    case .rate:
      let bucket: ArraySlice<String> = filter + ["descriptors", "token_bucket"]
      return option(
        .rateLimit, zip(texts(bucket + ["tokens_per_fill"]), texts(bucket + ["fill_interval"])).map { "\($0)/\($1)" })
    case .compression: return ["compress"]
    }
  }
}
