import HTTPCodec
import Primitives
import SnapshotModel
import Traffic

/// One host at one gateway port. It uses the proxy's own router, logins and patches to find how a request is handled.
final class HostEntrance {
  private typealias Policies = (guards: [PageGuard], allowRules: [AuthorizationRule])

  let listener: GatewayListener
  let routes: [Route]
  /// A name or a wildcard.
  private let host: String
  private let workload: LocalWorkload
  private let virtualHost: (index: Int, content: VirtualHost)?
  private var head = RequestHead()
  private lazy var router = ProbeRouter(routes, RequestContext(port: listener.port, isHTTPS: listener.role.isTLS))
  private var policiesByOwner: [Int?: Policies] = [:]
  /// The number of routes and rules examined so far.
  private(set) var work: Int = 0

  init(_ host: String, at listener: GatewayListener, in snapshot: MeshSnapshot) {
    self.host = host
    self.listener = listener
    workload = snapshot.localWorkloads[listener.localWorkload]
    let name = Self.sample(of: host)
    _ = head.setAuthority(name)
    let index = listener.table.ports.isEmpty ? nil : listener.table.virtualHost(for: name.span, onPort: 0)
    virtualHost = index.map { ($0, listener.table.ports[0].virtualHosts[$0]) }
    routes = virtualHost?.content.compiled.routes ?? []
  }

  /// A sample host name. For a wildcard, it is a name that no more specific host matches.
  private static func sample(of host: String) -> [UInt8] { Array((host.hasPrefix("*") ? "_" + host.dropFirst() : host).utf8) }

  private var authority: String {
    let defaultPort: UInt16 = listener.role.isTLS ? 443 : 80
    return listener.port == defaultPort ? host : "\(host):\(listener.port)"
  }

  func url(_ path: [UInt8]) -> String {
    "\(listener.role.isTLS ? "https" : "http")://\(authority)\(String(decoding: path, as: UTF8.self))"
  }

  private var gateway: String {
    "Gateway\(listener.classes.isEmpty ? "" : ".gateway.networking.k8s.io") \(listener.gateways[0])"
  }

  /// Patches select routes by this name.
  var virtualHostName: String? { virtualHost?.content.name }

  /// The Gateway (with TLS) or route that owns the host on this port; see `GatewayComparison.Holder`.
  var holder: String? { listener.role.isTLS ? listener.gateways.first : routes.last?.origin?.object }

  /// Whether only a wildcard serves the host. A plaintext `*` listener that only redirects to HTTPS does not count.
  var isOfWildcard: Bool {
    let names = listener.hostNames
    if names.contains(host) { return false }
    return listener.role.isTLS || routes.contains { !$0.onlyRedirectsToHTTPS }
      || names.contains { $0.hasPrefix("*.") && host.hasSuffix($0.dropFirst()) }
  }

  /// How the gateway handles a request: its route, its destinations, and the guards that it passes. Nil if no route takes it.
  func page(_ probe: Probe) -> Page? {
    work += 1
    guard let (index, content) = virtualHost, head.setTarget(path: probe.path, query: nil) else { return nil }
    let domain = content.domains.first ?? "*"
    if !listener.role.isTLS, Router.mustUseHTTPS(head, listener.redirectHosts) {
      let passed = listener.gateways(ofOwner: nil)
      let owner = "Gateway \(passed[0])"
      return Page(route: owner, gateways: passed, domain: domain, guards: [PageGuard(.https, of: owner)])
    }
    guard let (position, match) = router.route(head, under: probe.condition, work: &work) else { return nil }
    let route = routes[position]
    let owner = listener.owners.indices.contains(index) ? listener.owners[index][position] : nil
    let guardian: Int? = listener.guardian(ofRoute: position, inHost: index)
    var page = Page(route: route.origin?.object ?? gateway, gateways: listener.gateways(ofOwner: owner), domain: domain)
    if !listener.role.isTLS, route.onlyRedirectsToHTTPS {
      page.guards = [PageGuard(.https, of: page.route)]
      return page
    }
    let login = listener.access.logins?.login(of: route.origin, at: domain)
    let names = RouteNames(route, match: match, in: content)
    let path = String(decoding: PathRewriting.path(of: head, route, match: match) ?? probe.path, as: UTF8.self)
    page.services = route.services
    page.targets = route.destinations.map { $0.clusterName + path }
    page.isServed = route.refusalStatus == nil && login != GatewayLogins.conflicting
    if case .redirect = route.action { page.isServed = false }
    let requiredLogin = login.flatMap { $0 == GatewayLogins.conflicting ? nil : listener.access.logins?[$0] }
    // A policy on the route is named even if it requires no login, because it then exempts the route from one.
    let policyOnRoute = route.origin.flatMap { listener.access.logins?.policy(on: $0) }.flatMap { listener.access.logins?[$0] }
    page.login = (requiredLogin ?? policyOnRoute).map { "SecurityPolicy \($0.policy)" }
    if let requiredLogin, let name = page.login { page.guards.append(PageGuard(.login(requiredLogin), of: name)) }
    page.allowRules = policies(of: guardian).allowRules
    // A list of users guards the page only behind an identity provider's login, or behind a login that is broken.
    let rules = policies(of: guardian).guards.filter { found in
      guard case .denial(let rule) = found.check, rule.isListOfUsers else { return true }
      return requiredLogin?.oidc != nil || requiredLogin?.problem != nil
    }
    if requiredLogin == nil, Self.demandClaims(rules) { page.isServed = false }
    page.guards += ofListener + rules + filters(on: names, passing: listener.gateways(ofGuardian: guardian))
    page.guards += Self.checks(of: route).map { [name = page.route] in PageGuard($0, of: name) }
    if let policy = listener.responses?.policy(on: route.origin, of: owner, host: Self.sample(of: host), after: nil) {
      page.guards.append(PageGuard(.responses, of: "BackendTrafficPolicy \(policy.name)"))
    }
    work += page.guards.count
    return page
  }

  /// How an unrouted request is handled; nil if no access control applies, or none is meant for this exact host.
  var unroutedPage: Page? {
    guard listener.hostNames.contains(host) else { return nil }
    var page = Page(route: gateway, gateways: listener.gateways(ofOwner: nil), domain: host)
    if let logins = listener.access.logins, let index = logins.login(of: nil, at: host), index >= 0 {
      let name = "SecurityPolicy \(logins[index].policy)"
      page.login = name
      page.guards.append(PageGuard(.login(logins[index]), of: name))
    }
    // At a shared port, the policies of one Gateway hold only for its routes.
    if listener.accessByGateway.isEmpty { page.guards += ofListener + policies(of: nil).guards }
    return page.guards.isEmpty ? nil : page
  }

  // MARK: Guards

  /// Whether the access controls deny every client, by requiring a claim that no token can supply.
  private static func demandClaims(_ guards: [PageGuard]) -> Bool {
    var demands = false
    for found in guards {
      if case .token = found.check { return false }
      guard case .denial(let rule) = found.check, !rule.matchesEverything else { continue }
      // Without a token, a test of a claim holds only if it asks for no value.
      let withoutToken = rule.given { if case .claim = $0.attribute { $0.any.isEmpty } else { nil } }
      demands = demands || withoutToken?.matchesEverything == true
    }
    return demands
  }

  private static func checks(of route: Route) -> [PageGuard.Check] {
    var checks = (route.authorizers + route.destinations.flatMap(\.authorizers)).map {
      PageGuard.Check.authorizer($0.authorizer)
    }
    for name in route.requestHeaders.remove + route.destinations.flatMap(\.requestHeaders.remove) {
      checks.append(.removal(header: String(decoding: name, as: UTF8.self)))
    }
    if route.restriction != nil, let status = route.refusalStatus { checks.append(.refusal(status: status)) }
    return checks
  }

  private var ofListener: [PageGuard] {
    var checks = listener.settings.filter { $0 != .runsBuiltinFilters }.map(PageGuard.Check.listener)
    if let tls = listener.role.terminated, tls.clientCertificate == .required {
      var clients = ServerTLS(sources: [], clientCertificate: .required)
      clients.acceptsUnverified = tls.acceptsUnverified
      clients.subjectAltNames = tls.subjectAltNames
      clients.publicKeyHashes = tls.publicKeyHashes
      clients.certificateHashes = tls.certificateHashes
      checks.append(.clientCertificate(clients))
    }
    return checks.map { PageGuard($0, of: gateway) }
  }

  private func filters(on names: RouteNames, passing gateways: [String]) -> [PageGuard] {
    var place = PatchedRoute.Place(PatchSite(listener), names)
    place.gateways = gateways
    let plugins = workload.filters.filter { !$0.isOfPatch && $0.applies(at: place) }
    let patched = PatchedRoute(workload.patches ?? WorkloadPatches(), at: place, plugins: plugins)
    return patched.filters.filter { $0.isEnabled && !$0.effects.isEmpty }.flatMap { filter in
      ([(filter.id, filter.effects)] + filter.overrides.map { ($0.patch, $0.effects) }).map { patch, effects in
        PageGuard(.filter(name: filter.name, effects), of: String(patch.prefix { $0 != "[" }))
      }
    }
  }

  /// The authorization and token rules that can apply at this host and port, cached by the index of the route's Gateway.
  private func policies(of owner: Int?) -> Policies {
    if let known = policiesByOwner[owner] { return known }
    let access: AccessPolicies = listener.access(ofGuardian: owner)
    func applicable(_ rules: AuthorizationRules?, allows: Bool = false) -> [AuthorizationRule] {
      work += rules?.rules.count ?? 0
      return rules?.rules.compactMap { rule in rule.given { outcome(of: $0, inRuleThatAllows: allows) } } ?? []
    }
    func name(_ origin: AuthorizationRule.Origin?, _ kind: String = "AuthorizationPolicy") -> String {
      origin.map { "\(kind) \($0.namespace)/\($0.policy)" } ?? "an ALLOW policy"
    }
    var found = applicable(access.requests.deny).map { PageGuard(.denial($0), of: name($0.origin)) }
    var allowRules: [AuthorizationRule] = []
    for list in [access.requests.allow].compactMap(\.self) + access.requests.allowAtServices {
      let rules = applicable(list, allows: true)
      allowRules += rules
      if rules.contains(where: \.matchesEverything) { continue }
      found.append(PageGuard(.allowance(rules), of: name(rules.first?.origin ?? list.origins.first)))
    }
    for external in access.requests.external {
      found += applicable(external.rules).map { PageGuard(.provider(external.provider, $0), of: name($0.origin)) }
    }
    for rule in access.tokens {
      found.append(PageGuard(.token(issuer: rule.issuer), of: name(rule.origin, "RequestAuthentication")))
    }
    policiesByOwner[owner] = (found, allowRules)
    return (found, allowRules)
  }

  /// Nil for a test that depends on the request or its client.
  private func outcome(of test: AttributeTest, inRuleThatAllows allows: Bool) -> Bool? {
    if test.attribute == .destinationPort { return test.holds { $0.covers(port: listener.port) } }
    let testsHost = test.attribute == .host || (test.attribute == .serverName && listener.role.isTLS)
    guard !host.hasPrefix("*"), testsHost else { return nil }
    let (name, sent) = (Array(host.utf8), Array((test.attribute == .host ? authority : host).utf8))
    func has(_ values: [ValueMatch], keepingOut: Bool) -> Bool {
      values.contains { $0.matches(host: name.span, ofAuthority: sent.span, keepingOut: keepingOut) }
    }
    return (test.any.isEmpty || has(test.any, keepingOut: !allows)) && !has(test.none, keepingOut: allows)
  }
}
