import Primitives

/// Plans one host's policies and Secrets for a run of `expose`. Those that no option affects are left unchanged.
struct HostPolicyPlan {
  private static let unlimitedRequests: Int = 1_000_000_000

  private(set) var written: [Exposure.Document] = []
  private(set) var secrets: [Exposure.Document] = []
  private(set) var dropped: [ObjectKey] = []
  private(set) var refusals: [String] = []
  private(set) var remarks: [String] = []

  private let exposure: Exposure
  private let host: String
  private let objects: [ObjectKey: MeshObject]
  private var options: HostOptions { exposure.options }
  private var admitsEverybody: Bool { options.users?.contains("*") == true }

  init(_ exposure: Exposure, host: String, among objects: [ObjectKey: MeshObject]) {
    self.exposure = exposure
    self.host = host
    self.objects = objects
    let others = otherLogins
    if options.changesLogin || options.passwords != nil, let other = others.first(where: Self.isForWholeTarget) {
      refusals.append("\(other.key) is the login of \(host), and expose has not written it; delete it first")
    }
    let login: YAMLNode? = self.login()
    let hasProvider: Bool = ([login].compactMap(\.self) + others.map(\.tree)).contains { $0["spec"]?["oidc"] != nil }
    let users: YAMLNode? = self.users(hasProvider: hasProvider)
    let storedProvider: String? = DocumentTree(stored(.login))["spec"]["oidc"]["provider"]["issuer"].text
    let admitsMore: Bool = stored(.users) != nil || (options.provider != nil && options.provider != storedProvider)
    if hasProvider, users == nil, admitsMore, !admitsEverybody {
      refusals.append(
        "every user of \(options.provider ?? storedProvider ?? "the provider") could log in to \(host); "
          + "name the users with --allow-user or --allow-group, or admit them all with --allow-user '*'")
    }
    plan(.login, login)
    plan(.users, users)
    plan(.sources, options.sources.map(sources) ?? kept(.sources, unless: .allowFrom))
    plan(.body, options.bodyBytes.map(body) ?? kept(.body, unless: .maxBody))
    plan(.rate, options.rate.map { rate($0.requests, every: $0.seconds) } ?? kept(.rate, unless: .rateLimit))
    plan(.compression, kept(.compression, unless: .compress) ?? (options.compresses ? compression : nil))
  }

  private var gateway: ObjectKey {
    ObjectKey(kind: .kubernetesGateway, namespace: exposure.namespace, name: Exposure.name(of: host))
  }

  private func key(_ policy: HostPolicy) -> ObjectKey { policy.key(at: gateway) }

  /// Other login policies on the host's Gateway or route, which would take precedence over its own.
  private var otherLogins: [MeshObject] {
    objects.values.filter { object in
      guard case .securityPolicy(let login) = object.spec, object.key.namespace == gateway.namespace else { return false }
      return object.key != key(.login)
        && login.targets.contains { $0.name == gateway.name && [.kubernetesGateway, .httpRoute].contains($0.kind) }
    }.sorted { $0.key < $1.key }
  }

  private static func isForWholeTarget(_ policy: MeshObject) -> Bool {
    guard case .securityPolicy(let login) = policy.spec else { return false }
    return login.targets.contains { $0.kind == .kubernetesGateway || $0.section == nil }
  }

  private func stored(_ policy: HostPolicy) -> YAMLNode? {
    objects[key(policy)].flatMap { Exposure.hasWritten($0) ? $0.tree : nil }
  }

  /// The stored policy, unless the user has asked to remove this option.
  private func kept(_ policy: HostPolicy, unless name: HostOptions.Name) -> YAMLNode? {
    options.removed.contains(name) ? nil : stored(policy)
  }

  /// Plans to write the policy, or to delete the stored one if `tree` is nil.
  private mutating func plan(_ policy: HostPolicy, _ tree: YAMLNode?) {
    guard let tree else {
      if stored(policy) != nil { dropped.append(key(policy)) }
      return
    }
    written.append(Exposure.Document(key: key(policy), tree: tree))
  }

  private func document(_ policy: HostPolicy, _ spec: [(String, YAMLNode)], annotations: [(String, YAMLNode)] = []) -> YAMLNode
  {
    Exposure.document(key(policy).kind, key(policy).name, in: key(policy).namespace, spec, annotations: annotations).tree
  }

  private var targets: (String, YAMLNode) { ("targetRefs", .list([HostPolicy.target(gateway)])) }

  // MARK: The login

  /// The host's SecurityPolicy with the options applied: first the removals, then the identity provider, then the passwords.
  /// Nil if no way to log in is left.
  private mutating func login() -> YAMLNode? {
    var tree: YAMLNode = stored(.login) ?? document(.login, [targets])
    let annotation: ArraySlice<String> = ["metadata", "annotations", LoginPolicy.claimHeadersAnnotation]
    if options.removed.contains(.login), tree["spec"]?["oidc"] != nil {
      tree = tree.putting(nil, at: ["spec", "oidc"]).putting(nil, at: annotation)
      dropped.append(secret(isOfPasswords: false))
    }
    if options.removed.contains(.passwords), tree["spec"]?["basicAuth"] != nil {
      tree = tree.putting(nil, at: ["spec", "basicAuth"])
      dropped.append(secret(isOfPasswords: true))
    }
    if options.changesLogin, tree["spec"]?["oidc"] == nil {
      if options.provider == nil || options.clientID == nil || options.clientSecret == nil {
        refusals.append("\(host) has no login yet: give --login, --client-id and --client-secret together")
      }
      tree = tree.putting(.texts(["email", "profile"]), at: ["spec", "oidc", "scopes"])
        .putting(.text(Exposure.claimHeaders.map { "\($0.header)=\($0.claim)" }.joined(separator: ",")), at: annotation)
    }
    if let provider = options.provider { tree = tree.putting(.text(provider), at: ["spec", "oidc", "provider", "issuer"]) }
    if let name = options.clientID {
      tree = tree.putting(.text(name), at: ["spec", "oidc", "clientID"]).putting(nil, at: ["spec", "oidc", "clientIDRef"])
    }
    if let scopes = options.scopes { tree = tree.putting(.texts(scopes), at: ["spec", "oidc", "scopes"]) }
    if let value = options.clientSecret {
      tree = tree.putting(write(value, as: "client-secret", isOfPasswords: false), at: ["spec", "oidc", "clientSecret"])
    }
    if let file = options.passwords {
      if PasswordFile(file).hashes.isEmpty {
        refusals.append("the file of --passwords has no user with a hash; write it with htpasswd -B")
      }
      if tree["spec"]?["basicAuth"] == nil {
        tree = tree.putting(.text("x-user"), at: ["spec", "basicAuth", "forwardUsernameHeader"])
      }
      tree = tree.putting(write(file, as: ".htpasswd", isOfPasswords: true), at: ["spec", "basicAuth", "users"])
    }
    return ["oidc", "basicAuth", "apiKeyAuth"].contains { tree["spec"]?[$0] != nil } ? tree : nil
  }

  private func secret(isOfPasswords: Bool) -> ObjectKey {
    HostPolicy.secret(of: host, in: exposure.namespace, isOfPasswords: isOfPasswords)
  }

  /// Adds a Secret that stores `value` under `field` to the plan, and returns a YAML reference to it by name.
  private mutating func write(_ value: [UInt8], as field: String, isOfPasswords: Bool) -> YAMLNode {
    let key: ObjectKey = secret(isOfPasswords: isOfPasswords)
    let tree: YAMLNode = Exposure.document(.secret, key.name, in: key.namespace, []).tree.setting("spec", to: nil)
    secrets.append(Exposure.Document(key: key, tree: tree.putting(.text(Base64.encode(value)), at: ["data", field])))
    return .map([("name", .text(key.name))])
  }

  // MARK: Who is admitted

  /// The DENY policy for everyone who is neither an allowed user nor in an allowed group. Nil if all users are admitted.
  private mutating func users(hasProvider: Bool) -> YAMLNode? {
    let setsList: Bool = options.users != nil || options.groups != nil
    let removesList: Bool = !options.removed.isDisjoint(with: [.allowUser, .allowGroup])
    guard setsList || removesList else {
      return hasProvider ? stored(.users) : kept(.users, unless: .login)
    }
    let users: [String] = options.users ?? HostPolicy.admitted(by: "email", in: kept(.users, unless: .allowUser))
    let groups: [String] = options.groups ?? HostPolicy.admitted(by: "groups", in: kept(.users, unless: .allowGroup))
    if users.isEmpty, groups.isEmpty { return nil }
    if !hasProvider { refusals.append("--allow-user and --allow-group need a --login at \(host)") }
    if admitsEverybody { return nil }
    for user in options.users ?? [] where user.hasPrefix("@") || user.dropFirst().dropLast().contains("*") {
      refusals.append("--allow-user \(user) admits nobody; write an address, or *@DOMAIN for each domain")
    }
    // Warn about what looks like a comma-separated list. LDAP group names also contain commas, but have `=` too.
    for group in options.groups ?? [] where group.contains(",") && !group.contains("=") {
      remarks.append("'\(group)' is taken as one group; for several, repeat --allow-group")
    }
    func condition(_ claim: String, _ test: String, _ values: [String]) -> [YAMLNode] {
      values.isEmpty ? [] : [.map([("key", .text("request.auth.claims[\(claim)]")), (test, .texts(values))])]
    }
    let inNoGroup: [YAMLNode] = condition("groups", "notValues", groups)
    // Require a verified email, because some providers let users choose any address.
    let unverified: [[YAMLNode]] = users.isEmpty ? [] : [condition("email_verified", "values", ["false"]) + inNoGroup]
    return denial(.users, ([condition("email", "notValues", users) + inNoGroup] + unverified).map { ("when", .list($0)) })
  }

  private func sources(_ blocks: [String]) -> YAMLNode {
    denial(.sources, [("from", .list([.map([("source", .map([("notRemoteIpBlocks", .texts(blocks))]))])]))])
  }

  /// Uses DENY, because with ALLOW any other ALLOW policy on the gateway would also admit callers.
  private func denial(_ policy: HostPolicy, _ rules: [(String, YAMLNode)]) -> YAMLNode {
    document(policy, [targets, ("action", .text("DENY")), ("rules", .list(rules.map { .map([$0]) }))])
  }

  // MARK: Limits and compression

  private func body(_ bytes: Int) -> YAMLNode { filter(.body, "buffer.v3.Buffer", [("max_request_bytes", .number(bytes))]) }

  /// A local rate limit with one bucket for each client address. The filter's default bucket is practically unlimited.
  private func rate(_ requests: Int, every seconds: Int) -> YAMLNode {
    func bucket(_ count: Int) -> (String, YAMLNode) {
      (
        "token_bucket",
        .map([("max_tokens", .number(count)), ("tokens_per_fill", .number(count)), ("fill_interval", .text("\(seconds)s"))])
      )
    }
    let always: YAMLNode = .map([("default_value", .map([("numerator", .number(100))]))])
    let client: YAMLNode = .map([("entries", .list([.map([("key", .text("remote_address"))])])), bucket(requests)])
    let pause = YAMLNode.map([("key", .text("retry-after")), ("value", .text("\(seconds)"))])
    return filter(
      .rate, "local_ratelimit.v3.LocalRateLimit",
      [
        ("stat_prefix", .text(Exposure.name(of: host))), ("filter_enabled", always), ("filter_enforced", always),
        bucket(Self.unlimitedRequests), ("always_consume_default_token_bucket", .flag(false)),
        ("rate_limits", .list([.map([("actions", .list([.map([("remote_address", .map([]))])]))])])),
        ("descriptors", .list([client])), ("max_dynamic_descriptors", .number(ConfigLimits.limitedValuesMax)),
        ("response_headers_to_add", .list([.map([("header", pause)])])),
      ])
  }

  private func filter(_ policy: HostPolicy, _ type: String, _ settings: [(String, YAMLNode)]) -> YAMLNode {
    let typed: YAMLNode = .map([("@type", .text("type.googleapis.com/envoy.extensions.filters.http.\(type)"))] + settings)
    let value: YAMLNode = .map([("name", .text(key(policy).name)), ("typed_config", typed)])
    let match: YAMLNode = YAMLNode.map([("context", .text("GATEWAY"))])
    let patch: YAMLNode = .map([
      ("applyTo", .text("HTTP_FILTER")), ("match", match),
      ("patch", .map([("operation", .text("INSERT_FIRST")), ("value", value)])),
    ])
    return document(policy, [targets, ("configPatches", .list([patch]))])
  }

  private var compression: YAMLNode {
    document(.compression, [targets, ("compressor", .list(["Zstd", "Brotli", "Gzip"].map { .map([("type", .text($0))]) }))])
  }
}
