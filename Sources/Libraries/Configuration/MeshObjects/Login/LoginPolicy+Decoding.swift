import Primitives
import SnapshotModel

extension LoginPolicy: FieldDecodable {
  private static let otherGuards: [(field: String, replacement: UnenforcedGuard.Replacement)] = [
    ("jwt", .tokens), ("authorization", .rules), ("extAuth", .authorizer), ("cors", .cors), ("csrf", .origins),
  ]

  init(_ fields: inout Fields) {
    targets = fields.boundedList("targetRefs")
    if let single: Target = fields.object("targetRef") { targets.append(single) }
    oidc = fields.object("oidc")
    basicAuth = fields.object("basicAuth")
    apiKeyAuth = fields.object("apiKeyAuth")
    hasOtherGuards = false
    for other in Self.otherGuards where fields.has(other.field) { hasOtherGuards = true }
    // Null counts as absent, and a policy without an authentication method would leave its targets unprotected.
    for method in ["oidc", "basicAuth", "apiKeyAuth"] where !hasMethod && fields.hasForeign(method) && !fields.has(method) {
      fields.report.refuseNew(
        fields.path / method, "it is empty, so the policy asks for no login",
        hint: "fill it in, or leave it out to open the targets", code: Finding.Code.schemaWarning)
    }
    if fields.has("mergeType") {
      fields.error(
        "mergeType", "policies are not merged: the most specific one wins", hint: "write all its methods into this one")
    }
    if fields.has("targetSelectors") {
      fields.error("targetSelectors", "targets are not selected by labels", hint: "name them in targetRefs")
    } else if targets.isEmpty {
      fields.error("targetRefs", "required", hint: "name a Gateway, HTTPRoute, GRPCRoute or VirtualService")
    }
  }

  /// Whether a header may carry a client's identity to the application. `header` must be in lower case.
  static func canNameClient(_ header: String) -> Bool {
    let reserved: [String] = ["host", "cookie", "connection", "content-length", "transfer-encoding", "upgrade", "te", "expect"]
    return NameForm.isFieldName(header) && !reserved.contains(header) && !header.hasPrefix("x-mesh-")
  }

  /// Parses the `HEADER=CLAIM` pairs of the claim headers annotation. Returns nil if it is malformed.
  static func claimHeaders(in annotation: String) -> [OpenIDLogin.ClaimHeader]? {
    let pairs: [[Substring]] = annotation.filter { !$0.isWhitespace }.split(separator: ",").map { $0.split(separator: "=") }
    let all: [OpenIDLogin.ClaimHeader] = pairs.filter { $0.count == 2 }.map {
      OpenIDLogin.ClaimHeader(header: $0[0].lowercased(), claim: String($0[1]))
    }.filter { canNameClient($0.header) && $0.header != "authorization" }
    return all.count == pairs.count && all.count <= LoginPolicyLimits.itemsMax ? all : nil
  }

  static func unenforcedGuards(in spec: DocumentTree) -> [UnenforcedGuard] {
    otherGuards.filter { spec[$0.field].exists }.map {
      UnenforcedGuard("\($0.field) of a SecurityPolicy", at: .spec / $0.field, use: $0.replacement)
    }
  }
}

extension LoginPolicy.Target: FieldDecodable {
  init(_ fields: inout Fields) {
    let written: String = fields.requiredString("kind")
    let group: String = fields.string("group") ?? (written == "VirtualService" ? ObjectKind.gateway.group : GatewayAPI.group)
    name = fields.requiredString("name")
    section = fields.string("sectionName")
    let kinds: [ObjectKind] = [.kubernetesGateway, .listenerSet, .httpRoute, .grpcRoute, .gateway, .virtualService]
    guard let known = ObjectKind(group: group, documentKind: written), kinds.contains(known) else {
      fields.error(
        "kind", "a login cannot protect a \(written.prefix(80)) of '\(group.prefix(80))'",
        hint:
          "name a Gateway, ListenerSet, HTTPRoute or GRPCRoute of \(GatewayAPI.group), "
          + "or a Gateway or VirtualService of networking.istio.io"
      )
      return
    }
    kind = known
    if section != nil, group != GatewayAPI.group {
      fields.error("sectionName", "a login protects Istio's objects as a whole", hint: "give that part an object of its own")
    }
  }
}

extension LoginPolicy.SecretName: FieldDecodable {
  init(_ fields: inout Fields) {
    name = fields.requiredString("name")
    namespace = fields.string("namespace")
    if let group = fields.string("group"), !group.isEmpty { fields.error("group", "a Secret has no group") }
    if let kind = fields.string("kind"), kind != "Secret" { fields.error("kind", "credentials are read from a Secret") }
  }
}

extension LoginPolicy.Passwords: FieldDecodable {
  init(_ fields: inout Fields) {
    users = fields.required("users")
    settings.userHeader = fields.identityHeader("forwardUsernameHeader")
  }
}

extension LoginPolicy.APIKeys: FieldDecodable {
  private struct Places: FieldDecodable {
    var all: [TokenRule.Location] = []

    init(_ fields: inout Fields) {
      var lists: Int = 0
      for field in ["headers", "params", "cookies"] {
        let names: [String] = fields.strings(field)
        if !names.isEmpty { lists += 1 }
        if names.count > LoginPolicyLimits.itemsMax { fields.error(field, "more than \(LoginPolicyLimits.itemsMax) names") }
        for name in names {
          if !NameForm.isFieldName(name) { fields.error(field, "'\(name.prefix(80))' is not a name") }
          let bytes: [UInt8] = Array(name.utf8)
          switch field {
          case "headers": all.append(.header(name: bytes.map(ASCII.lowercased), prefix: []))
          case "params": all.append(.query(bytes))
          default: all.append(.cookie(bytes))
          }
        }
      }
      if lists != 1 { fields.report.error(fields.path, "write exactly one of headers, params and cookies") }
    }
  }

  init(_ fields: inout Fields) {
    credentials = fields.boundedList("credentialRefs")
    settings.places = (fields.boundedList("extractFrom") as [Places]).flatMap(\.all)
    settings.clientHeader = fields.identityHeader("forwardClientIDHeader")
    settings.removesKey = fields.bool("sanitize") ?? false
    if credentials.isEmpty { fields.error("credentialRefs", "required", hint: "name a Secret with one key for each client") }
    if settings.places.isEmpty { fields.error("extractFrom", "required", hint: "for example [{headers: [x-api-key]}]") }
  }
}

extension LoginPolicy.OpenID: FieldDecodable {
  private struct Provider: FieldDecodable {
    var settings = OpenIDLogin()
    var backends: [GatewayAPI.ObjectReference] = []

    init(_ fields: inout Fields) {
      settings.issuer = fields.requiredString("issuer")
      if !settings.issuer.isEmpty, let url = fields.loginURL("issuer") {
        if url.target.contains("?") { fields.error("issuer", "an issuer has no query") }
        if !url.isSecure {
          fields.report.warning(fields.path / "issuer", "passwords, tokens and keys travel unencrypted", hint: "use https")
        }
      }
      settings.authorizationEndpoint = fields.loginURL("authorizationEndpoint")
      settings.tokenEndpoint = fields.loginURL("tokenEndpoint")
      settings.endSessionEndpoint = fields.loginURL("endSessionEndpoint")
      backends = (fields.boundedList("backendRefs") as [Backend]).map(\.reference)
      fields.note("backendSettings", "the provider is called at its URLs")
    }
  }

  private struct Backend: FieldDecodable {
    let reference: GatewayAPI.ObjectReference

    init(_ fields: inout Fields) {
      reference = fields.asReference(kind: "Service")
      for name in ["weight", "fallback"] { fields.note(name, "the provider is called at its URLs") }
    }
  }

  private struct DeniedHeader: FieldDecodable {
    private enum Kind: String, CaseIterable {
      case exact = "Exact"
      case prefix = "Prefix"
      case suffix = "Suffix"
      case pattern = "RegularExpression"
    }
    let match: FieldMatch?

    init(_ fields: inout Fields) {
      let name: [UInt8] = fields.requiredString("name").utf8.map(ASCII.lowercased)
      let value: String = fields.requiredString("value")
      let test: StringMatch?
      switch (fields.name("type") as Kind?) ?? .exact {
      case .exact: test = .exact(Array(value.utf8))
      case .prefix: test = .prefix(Array(value.utf8))
      case .suffix: test = fields.checkPattern("value", ".*" + Pattern.quoted(value)).map { .regex($0) }
      case .pattern: test = fields.checkPattern("value", value).map { .regex($0) }
      }
      match = test.map { FieldMatch(name: name, match: $0) }
    }
  }

  init(_ fields: inout Fields) {
    if let provider: Provider = fields.required("provider") {
      settings = provider.settings
      backends = provider.backends
    }
    settings.clientID = fields.string("clientID") ?? ""
    clientID = fields.object("clientIDRef")
    let hasInlineID: Bool = !settings.clientID.isEmpty
    let hasSecretID: Bool = clientID != nil
    if hasInlineID == hasSecretID {
      fields.error("clientID", "write exactly one of clientID and clientIDRef")
    }
    clientSecret = fields.required("clientSecret")
    settings.scopes = ["openid"] + fields.strings("scopes").filter { $0 != "openid" }
    settings.resources = fields.strings("resources")
    readPaths(&fields)
    readCookies(&fields)
    settings.refreshes = fields.bool("refreshToken") ?? true
    settings.tokenSeconds = fields.lifetime("defaultTokenTTL")
    settings.refreshSeconds = fields.lifetime("defaultRefreshTokenTTL") ?? settings.refreshSeconds
    settings.attemptSeconds = fields.lifetime("csrfTokenTTL") ?? settings.attemptSeconds
    settings.forwardsAccessToken = fields.bool("forwardAccessToken") ?? false
    settings.idTokenHeader = fields.object("forwardIDToken") {
      $0.requiredString("header").isEmpty ? nil : $0.identityHeader("header")
    }
    if settings.forwardsAccessToken, settings.idTokenHeader == "authorization" {
      fields.error("forwardIDToken", "forwardAccessToken takes the header Authorization", hint: "name another header")
    }
    settings.passesVerifiedTokens = fields.bool("passThroughAuthHeader") ?? false
    let denied: [DeniedHeader]? = fields.object("denyRedirect") { $0.boundedList("headers") }
    settings.unredirected = denied?.compactMap(\.match) ?? []
  }

  private mutating func readPaths(_ fields: inout Fields) {
    // The URL is `SCHEME://AUTHORITY/PATH`. If the scheme or the authority is Envoy's placeholder for that of the request,
    // its setting stays nil.
    if let written = fields.string("redirectURL") {
      let parts: [Substring] = written.split(separator: "://", maxSplits: 1)
      let scheme = String(parts.first ?? "")
      let authority = String(parts.last?.prefix { $0 != "/" } ?? "")
      settings.callbackPath = String(parts.last?.drop { $0 != "/" } ?? "")
      if scheme.lowercased() != "%req(x-forwarded-proto)%" { settings.callbackScheme = scheme }
      if authority.lowercased() != "%req(:authority)%" { settings.callbackAuthority = authority }
      let example: String = "\(settings.callbackScheme ?? "https")://\(settings.callbackAuthority ?? "shop.example")/"
      if parts.count != 2 || (try? HTTPURL(parsing: example)) == nil || !Self.isPath(settings.callbackPath) {
        fields.error(
          "redirectURL", "not a URL with a plain path",
          hint: "for example https://shop.example/oauth2/callback, or %REQ(x-forwarded-proto)%://%REQ(:authority)%/callback")
      }
    }
    settings.logoutPath = fields.string("logoutPath") ?? settings.logoutPath
    if !Self.isPath(settings.logoutPath) || settings.logoutPath == settings.callbackPath {
      fields.error("logoutPath", "not a plain path of its own", hint: "for example /logout")
    }
  }

  /// Whether the path is unchanged by every normalisation mode, and is valid in a cookie attribute.
  private static func isPath(_ text: String) -> Bool {
    text.hasPrefix("/") && (2...256).contains(text.utf8.count) && !text.contains("//")
      && text.utf8.allSatisfy { $0 == ASCII.slash || PercentEscape.isUnreserved($0) }
      && !text.split(separator: "/").contains { $0 == "." || $0 == ".." }
  }

  private mutating func readCookies(_ fields: inout Fields) {
    if let written = fields.string("cookieDomain") {
      settings.cookieDomain = written
      if !NameForm.isSubdomain(written) { fields.error("cookieDomain", "not a domain in lower case, such as shop.example") }
    }
    settings.sameSite = fields.object("cookieConfig") { $0.name("sameSite") } ?? .lax
    fields.note("cookieNames", "applications get tokens by forwardAccessToken and forwardIDToken")
    if fields.bool("disableTokenEncryption") == true {
      fields.report.notEnforced(fields.path / "disableTokenEncryption", "cookies are always encrypted")
    }
  }
}

extension Fields {
  fileprivate mutating func boundedList<T: FieldDecodable>(_ name: String) -> [T] {
    let items: [T] = list(name)
    if items.count > LoginPolicyLimits.itemsMax { error(name, "more than \(LoginPolicyLimits.itemsMax) items") }
    return items
  }

  fileprivate mutating func loginURL(_ name: String) -> HTTPURL? {
    guard let text = string(name) else { return nil }
    do throws(NameError) { return try HTTPURL(parsing: text) } catch let problem {
      error(name, problem.description)
      return nil
    }
  }

  /// Reads a lifetime. Returns nil for zero, which means the default in Envoy Gateway.
  fileprivate mutating func lifetime(_ name: String) -> UInt64? {
    guard let written = duration(name, min: .zero), written > .zero else { return nil }
    return Swift.min(UInt64(written.inSeconds.rounded(.up)), LoginPolicyLimits.lifetimeSecondsMax)
  }

  /// Reads the name of an identity header, and lower-cases it.
  fileprivate mutating func identityHeader(_ name: String) -> String? {
    guard let header = string(name)?.lowercased() else { return nil }
    if !LoginPolicy.canNameClient(header) {
      error(name, "'\(header.prefix(80))' is not a header that can name a client", hint: "for example x-user")
    }
    return header
  }
}
