/// Kinds of other meshes, gateways and network plug-ins that restrict access. The mesh reads none of them.
public enum ForeignGuards {
  /// The access control kinds of each API group. An empty list means all kinds in the group.
  private static let policies: [String: [String]] = [
    "authentication.istio.io": [], "rbac.istio.io": [],
    "config.istio.io": ["denier", "listchecker"],
    "policy.linkerd.io": ["Server", "ServerAuthorization", "AuthorizationPolicy", "EgressNetwork"],
    "consul.hashicorp.com": ["ServiceIntentions", "GatewayPolicy"], "auth.consul.hashicorp.com": [],
    "kuma.io": ["MeshTrafficPermission", "TrafficPermission"], "access.smi-spec.io": [], "kuadrant.io": ["AuthPolicy"],
    "security.policy.gloo.solo.io": [], "getambassador.io": ["AuthService", "FilterPolicy"],
  ]
  /// The lower-case field names that show that a third-party policy on a gateway, route or Service restricts access.
  private static let settings: Set<String> = [
    "clientvalidation", "extauth", "extauthz", "extproc", "jwt", "jwtauth", "jwtauthentication", "oidc", "oauth2", "basicauth",
    "apikeyauth", "apikeyauthentication", "rbac", "authorization", "authentication", "iap", "securitypolicy", "waf", "csrf",
  ]
  private static let targets: Set<String> = [
    "Gateway", "ListenerSet", "HTTPRoute", "GRPCRoute", "TLSRoute", "TCPRoute", "Service",
  ]

  /// Whether objects of this kind may restrict access, so that their content must be inspected.
  public static func mayGuard(group: String, kind: String) -> Bool {
    let isReadByMesh: Bool = ObjectKind(rawValue: kind)?.group == group
    return !isReadByMesh && (policies[group] != nil || kind.hasSuffix("Policy"))
  }

  /// Returns the custom resource as an unenforced access control, unless it is annotated as enforced elsewhere.
  public static func unenforced(group: String, kind: String, json: [UInt8]) -> UnenforcedGuard? {
    guard mayGuard(group: group, kind: kind) else { return nil }
    let document = DocumentTree(YAMLParser.parse(json).documents.first)
    return UnenforcedGuard.isWaived(in: document) ? nil : unenforced(group: group, kind: kind, document["spec"])
  }

  /// A resource restricts access if its kind is listed in `policies`, or if it targets a gateway, route or Service and either
  /// its kind's name or one of its fields suggests so.
  static func unenforced(group: String, kind: String, _ spec: DocumentTree) -> UnenforcedGuard? {
    guard mayGuard(group: group, kind: kind), !isCORSAlone(spec) else { return nil }
    let subject = "a \(kind.prefix(80)) of \(group.prefix(80))"
    if let kinds = policies[group], kinds.isEmpty || kinds.contains(kind) {
      return UnenforcedGuard(subject, at: .root / "kind", use: .policies)
    }
    let references = spec["targetRefs"].items + spec["targetSelectors"].items + [spec["targetRef"], spec["target"]]
    guard references.contains(where: { targets.contains($0["kind"].text ?? "") }) else { return nil }
    let isNamedLikeGuard = ["Auth", "Security", "Access"].contains(where: kind.contains) && !kind.contains("Log")
    let restricts =
      isNamedLikeGuard || spec.hasEntry { key, _ in settings.contains(key) } || PatchGuards.restriction(in: spec) != nil
    return restricts ? UnenforcedGuard(subject, at: .root / "kind", use: .policies) : nil
  }

  /// Ignoring a CORS-only policy is safe, because browsers are stricter without it.
  private static func isCORSAlone(_ spec: DocumentTree) -> Bool {
    spec.entries.map(\.key).filter { !$0.hasPrefix("target") } == ["cors"]
  }

  /// Whether a kind filters the packets of Pods. There are no Pods here, and the firewalls of the hosts are the operator's.
  static func filtersPackets(group: String, kind: String) -> Bool {
    kind.hasSuffix("NetworkPolicy") || (group == "k8s.ovn.org" && kind == "EgressFirewall") || kind == "SecurityGroupPolicy"
  }

  /// Says what a network policy would leave open, unless it is annotated as enforced elsewhere.
  package static func dropped(group: String, kind: String, json: @autoclosure () -> [UInt8]) -> String? {
    guard filtersPackets(group: group, kind: kind),
      !UnenforcedGuard.isWaived(in: DocumentTree(YAMLParser.parse(json()).documents.first))
    else { return nil }
    return "\(droppedReason(kind)); \(droppedHint(kind))"
  }

  /// Whether a kind of network policy holds in one namespace, by the names that the network plug-ins give to the other kinds.
  private static func isNamespaced(_ kind: String) -> Bool { !["Global", "Cluster", "Admin"].contains(where: kind.contains) }

  private static func droppedReason(_ kind: String) -> String {
    "an access control is dropped: no \(kind.prefix(80)) is enforced here, so that what it forbids stays possible"
  }

  private static func droppedHint(_ kind: String) -> String {
    "write an AuthorizationPolicy for callers, and a Sidecar with outboundTrafficPolicy for calls that leave; "
      + UnenforcedGuard.waiverHint + (isNamespaced(kind) ? " to it or to its Namespace" : "")
  }

  /// Reports a third-party document that restricts access. Returns false if it does not restrict access.
  static func check(
    _ document: DocumentTree, apiVersion: String, kind: String, defaultNamespace: String, into report: inout Report
  ) -> Bool {
    let group = apiVersion.contains("/") ? String(apiVersion.prefix { $0 != "/" }) : ""
    if UnenforcedGuard.isWaived(in: document) { return false }
    if filtersPackets(group: group, kind: kind) {
      let namespace: String = document["metadata"]["namespace"].text ?? defaultNamespace
      report.refuseNew(
        .root / "kind", droppedReason(kind), hint: droppedHint(kind), code: Finding.Code.droppedGuard,
        waivedBy: isNamespaced(kind) ? namespace : nil)
      return true
    }
    guard let found = unenforced(group: group, kind: kind, document["spec"]) else { return false }
    report.refuse(found)
    return true
  }
}
