/// Annotations by which other ingress controllers and load balancers restrict access.
enum AnnotationGuards {
  /// Words that identify a controller's annotation prefix, as in `nginx.ingress.kubernetes.io`, `haproxy.org`, `konghq.com`.
  private static let controllers: Set<String> = [
    "ingress", "nginx", "haproxy", "traefik", "konghq", "apisix", "projectcontour", "higress", "getambassador", "pomerium",
    "zalando",
  ]
  private static let balancers = ["service.beta.kubernetes.io", "service.kubernetes.io", "networking.gke.io"]

  private static let addressLists = [
    "source-range", "whitelist", "allowlist", "allow-list", "inbound-cidrs", "allowed-ip-ranges", "firewall-rules",
    "security-groups",
  ]
  private static let denyLists = ["denylist", "deny-list", "blacklist", "blocklist", "block-cidrs"]
  private static let ruleLists = [
    "allowed_", "http-allow-methods", "http-block-methods", "block-user-agents", "block-referers",
  ]
  /// Annotations that refer to the controller's own objects, which may be access controls of any kind.
  private static let references: Set<String> = ["router.middlewares", "plugins", "plugin-config-name", "policies", "policy"]
  /// The directives in configuration snippets and filter chains that reject requests.
  private static let directives = [
    "deny ", "deny;", "auth_request", "auth_basic", "auth_jwt", "return 40", "return 444", "ssl_verify_client",
    "ssl_client_verify",
    "limit_except", "internal;", "access_by_lua", "secure_link", "secrule", "http-request auth", "reject",
    "oauth", "basicauth", "webhook(",
  ]

  static func guards(in annotations: DocumentTree, at path: FieldPath) -> [UnenforcedGuard] {
    annotations.entries.compactMap { key, value in
      if key == "kubernetes.io/ingress.allow-http", value.text?.lowercased() == "false" {
        return UnenforcedGuard("the annotation \(key)", at: path / key, use: .httpsOnly)
      }
      guard let name = controllerSetting(key), let text = value.text?.lowercased(),
        let replacement = replacement(for: name, text)
      else { return nil }
      return UnenforcedGuard("the annotation \(key.prefix(100))", at: path / key, use: replacement)
    }
  }

  /// Returns the annotation's name without its prefix, if the prefix belongs to an ingress controller or a load balancer.
  static func controllerSetting(_ key: String) -> String? {
    let parts = key.lowercased().split(separator: "/", maxSplits: 1)
    guard parts.count == 2, balancers.contains(String(parts[0])) || !parts[0].words.isDisjoint(with: controllers) else {
      return nil
    }
    return String(parts[1])
  }

  /// Whether an annotation asks for a load balancer that only a private network reaches.
  static func asksForPrivateAddress(_ key: String, _ value: String) -> Bool {
    if key == IstioKey.serviceType.name { return value == "ClusterIP" }
    guard let name = controllerSetting(key) else { return false }
    return value.lowercased() == "internal" || (name.words.contains("internal") && value.lowercased() != "false")
  }

  private static func replacement(for name: String, _ value: String) -> UnenforcedGuard.Replacement? {
    let words = name.words
    // `limit-whitelist` exempts clients from a rate limit.
    if ["", "false", "off", "none"].contains(value) || words.contains("limit") { return nil }
    if denyLists.contains(where: name.contains) { return .addresses }
    if addressLists.contains(where: name.contains) {
      return FieldGuards.admitsEverybody(value.split { ", \n".contains($0) }.map(String.init)) ? nil : .addresses
    }
    if name.hasPrefix("auth-tls") || name.hasPrefix("client-ca") || !words.isDisjoint(with: ["mtls", "mutual"]) {
      return .clientCertificates
    }
    if words.contains("jwt") { return .tokens }
    if !words.isDisjoint(with: ["oauth", "oauth2", "oidc", "signin"]) { return .login }
    if !words.isDisjoint(with: ["auth", "authentication", "authorization", "authenticated"]) { return .authorizer }
    if !words.isDisjoint(with: ["modsecurity", "owasp", "waf", "wafv2", "protect", "csrf"]) { return .plugin }
    if ruleLists.contains(where: name.hasPrefix) { return .rules }
    if !words.isDisjoint(with: ["snippet", "snippets", "filter"]), directives.contains(where: value.contains) {
      return .policies
    }
    return references.contains(name) ? .policies : nil
  }
}
