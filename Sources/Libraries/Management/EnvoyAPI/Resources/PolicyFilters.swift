import JOSE
import Primitives
import SnapshotModel

/// The filters that enforce a workload's policies on one port. A policy that the client cannot enforce denies.
struct PolicyFilters {
  private let workload: LocalWorkload
  private let access: AccessPolicies
  private let enforcer: RBACRules.Enforcer
  private let address: [UInt8]?
  private let port: UInt16
  private let translation: Translation
  /// Plug-ins, scripts and external processors of the port, which only a node runs.
  private let extensions: [FilterBinding]
  /// The port's EnvoyFilter patches, with and without mutual TLS. At a gateway, per-route patches are excluded.
  private let patched: [PatchedRoute]
  /// Gateways with different policies share the port.
  private var isAmbiguous = false

  private static let rbacNamespace = "envoy.filters.http.rbac"
  /// An ALLOW list without policies admits nobody.
  private static var denyAll: V3.RBAC { V3.RBAC { $0.action = .allow } }
  static var denyingAll: [V3.HttpFilter] { http([denyAll]) }

  /// - Parameter position: the port's index in `workload.ports`.
  init(port position: Int, of workload: LocalWorkload, at enforcer: RBACRules.Enforcer, _ translation: Translation) {
    self.workload = workload
    self.enforcer = enforcer
    self.translation = translation
    address = AddressForm.parse(workload.address)
    port = workload.ports[position].port
    let service = workload.services.indices.contains(position) ? workload.services[position] : nil
    let isShared = workload.sharedPorts[workload.ports[position].port] != nil
    let accessOfService = service.flatMap { isShared ? nil : workload.accessByService[$0] }
    access = accessOfService ?? workload.accessByService[AccessPolicies.otherServices] ?? workload.access
    extensions = workload.filters.filter { $0.appliesToServer(port: workload.ports[position].port, service: nil) }
    let places = [true, false].map { PatchedRoute.Place(inbound: workload.ports[position].port, isTLS: $0) }
    patched = workload.patches.map { patches in places.map { PatchedRoute(patches, at: $0) } } ?? []
  }

  init(_ listener: GatewayListener, of workload: LocalWorkload, _ translation: Translation) {
    self.workload = workload
    enforcer = .gateway
    self.translation = translation
    let bound = AddressForm.parse(listener.bind ?? workload.address)
    let isBoundToOneAddress: Bool = bound?.contains { $0 != 0 } == true
    let isDestinationKnown = isBoundToOneAddress && !translation.snapshot.settings.proxy.expectsProxyProtocol
    address = isDestinationKnown ? bound : nil
    port = listener.port
    access = listener.access
    extensions = workload.filters.filter { $0.appliesToClient(port: listener.port, passing: listener.gateways) }
    var place = PatchedRoute.Place(PatchSite(listener), nil)
    place.gateways = listener.gateways
    patched = workload.patches.map { [PatchedRoute($0, at: place)] } ?? []
    isAmbiguous = !listener.accessByGateway.isEmpty
  }

  /// The name of an extension filter that every call must pass, if there is one.
  private func requiredExtension(isNetwork: Bool) -> String? {
    extensions.first { $0.filter.isNetwork == isNetwork && $0.filter.failStrategy != .open }?.filter.name
  }

  /// The local rate limits of the first entry of `patched`, which at a workload is the one for mutual TLS.
  private var localLimits: [LocalRateLimit] {
    patched.prefix(1).flatMap { route in route.filters.filter(\.isEnabled).compactMap { route.localLimit(of: $0)?.limit } }
  }

  /// The policy on requests that the client cannot enforce, if there is one.
  private var unenforceable: String? {
    if isAmbiguous { return "different policies of Gateways that share the port" }
    for filter in patched.flatMap(\.filters) {
      if filter.effects[RateLimitPolicy.self] != nil { return "a global rate limit" }
      if filter.effects[InsertedAuthorizer.self] != nil || filter.effects[DiscoveredFilter.self] != nil { return filter.id }
    }
    if let refusing = patched.flatMap(\.responses).first(where: { $0.status >= 400 }) { return refusing.patch }
    if let name = requiredExtension(isNetwork: false) { return name }
    if enforcer == .gateway, let name = requiredExtension(isNetwork: true) { return name }
    guard enforcer == .grpcServer else { return nil }
    if !access.tokens.isEmpty { return "a RequestAuthentication" }
    return localLimits.isEmpty ? nil : "a local rate limit"
  }

  var grpc: [V3.HttpFilter] {
    if let unenforceable { return Self.http([refusal(of: unenforceable)]) }
    return Self.http(access.requests.external.map(denial) + decisions(access.requests))
  }

  func envoy(keySets: [TokenRule.KeySource: JSONWebKeySet]) -> [V3.HttpFilter] {
    if let unenforceable { return Self.http([refusal(of: unenforceable)]) }
    var filters = access.requests.external.enumerated().flatMap { authorizer($1, named: "custom_\($0)_") }
    filters += TokenFilter(rules: access.tokens, keySets: keySets).filters
    filters += Self.http(decisions(access.requests))
    return filters + localLimits.map(Self.rateLimit)
  }

  /// The network filters for opaque TCP connections.
  var network: [V3.Filter] {
    connectionRules.map { rules in
      var filter = V3.NetworkRBACFilter()
      filter.statPrefix = "tcp"
      filter.rules = rules
      return V3.Filter("envoy.filters.network.rbac", filter.packed)
    }
  }

  /// For opaque connections that come as CONNECT streams.
  var tunnel: [V3.HttpFilter] { Self.http(connectionRules) }

  private var connectionRules: [V3.RBAC] {
    if isAmbiguous, let unenforceable { return [refusal(of: unenforceable)] }
    if let name = requiredExtension(isNetwork: true) { return [refusal(of: name, denying: "opaque connections")] }
    return access.connections.external.map(denial) + decisions(access.connections)
  }

  private func refusal(of policy: String, denying calls: String = "all calls") -> V3.RBAC {
    translation.note("port \(port): the client cannot enforce \(policy); \(calls) are denied")
    return Self.denyAll
  }

  private func denial(_ external: ExternalAuthorization) -> V3.RBAC {
    translation.note("port \(port): the client cannot ask the authorizer \(external.provider); calls that need it are denied")
    return rules(external.rules, allows: false)
  }

  private func decisions(_ policies: AuthorizationPolicies) -> [V3.RBAC] {
    if policies.leavesTrace {
      translation.note("port \(port): AUDIT and dry-run policies, which decide nothing, are not recorded")
    }
    let denying = [policies.deny].compactMap(\.self).map { rules($0, allows: false) }
    return denying + (policies.allowAtServices + [policies.allow].compactMap(\.self)).map { rules($0, allows: true) }
  }

  private func rules(_ rules: AuthorizationRules, allows: Bool) -> V3.RBAC {
    RBACRules(enforcer: enforcer, address: address, port: port, allows: allows, translation: translation).message(rules)
  }

  /// gRPC demands that filters have different names.
  private static func http(_ all: [V3.RBAC]) -> [V3.HttpFilter] {
    all.enumerated().map { index, rules in V3.HttpFilter("\(rbacNamespace).\(index)", V3.RBACFilter { $0.rules = rules }.packed)
    }
  }

  /// RBAC shadow rules mark the requests that are sent to the external authorizer.
  private func authorizer(_ external: ExternalAuthorization, named prefix: String) -> [V3.HttpFilter] {
    guard let authorizer = external.authorizer, let cluster = workload.calledServices[authorizer.service] else {
      return Self.http([denial(external)])
    }
    var selection = V3.RBACFilter()
    selection.shadowRules = rules(external.rules, allows: false)
    selection.shadowRulesStatPrefix = prefix
    var filter = V3.ExtAuthz(authorizer, cluster: translation.use(cluster, as: authorizer.form == .grpc ? .http2 : .requests))
    filter.filterEnabledMetadata = V3.MetadataMatcher(filter: Self.rbacNamespace, path: ["\(prefix)shadow_engine_result"])
    filter.filterEnabledMetadata.value.stringMatch.exact = "denied"
    return [V3.HttpFilter(Self.rbacNamespace, selection.packed), V3.HttpFilter("envoy.filters.http.ext_authz", filter.packed)]
  }

  private static func rateLimit(_ limit: LocalRateLimit) -> V3.HttpFilter {
    var filter = V3.LocalRateLimit()
    filter.statPrefix = "local_rate_limit"
    filter.status.code = .init(number: Int(limit.status))
    filter.tokenBucket.maxTokens = limit.bucket.maxTokens
    filter.tokenBucket.tokensPerFill = limit.bucket.tokensPerFill
    filter.tokenBucket.fillInterval = limit.bucket.fillInterval
    filter.filterEnabled.defaultValue = V3.FractionalPercent(partsPerMillion: limit.enabledPartsPerMillion)
    filter.filterEnforced.defaultValue = V3.FractionalPercent(partsPerMillion: limit.enforcedPartsPerMillion)
    filter.responseHeadersToAdd = limit.responseHeaders.map { V3.HeaderValueOption($0, appends: false) }
    if limit.addsRateLimitHeaders { filter.enableXRatelimitHeaders = .draftVersion03 }
    return V3.HttpFilter("envoy.filters.http.local_ratelimit", filter.packed)
  }
}

extension V3.ExtAuthz {
  fileprivate init(_ authorizer: ExternalAuthorizer, cluster: String) {
    self.init()
    self.failureModeAllow = authorizer.failsOpen
    self.clearRouteCache = authorizer.clearsRoute
    self.statusOnError.code = .init(number: Int(authorizer.statusOnError))
    if let body = authorizer.body {
      self.withRequestBody.maxRequestBytes = body.bytesMax
      self.withRequestBody.allowPartialMessage = body.allowsPart
      self.withRequestBody.packAsBytes = body.isPackedAsBytes
    }
    guard case .http(let form) = authorizer.form else {
      self.grpcService = V3.GrpcService(authorizer.service, cluster: cluster, timeout: authorizer.timeout)
      if let names = Self.names(authorizer.told) { self.allowedHeaders = names }
      return
    }
    var service = V3.AuthorizationHttpService()
    service.serverUri = V3.HttpUri(authorizer.service, path: "", cluster: cluster, timeout: authorizer.timeout)
    service.pathPrefix = form.pathPrefix.decoded
    service.authorizationRequest.headersToAdd = form.added.map { V3.HeaderValueOption($0, appends: false).header }
    if let names = Self.names(form.toApplication) { service.authorizationResponse.allowedUpstreamHeaders = names }
    if let names = Self.names(form.toClient) { service.authorizationResponse.allowedClientHeadersOnSuccess = names }
    if let names = Self.names(form.toDeniedClient) { service.authorizationResponse.allowedClientHeaders = names }
    if let names = Self.names(form.told) { self.allowedHeaders = names }
    self.httpService = service
  }

  private static func names(_ values: [ValueMatch]) -> V3.ListStringMatcher? {
    values.isEmpty ? nil : V3.ListStringMatcher { list in list.patterns = values.map { $0.matcher() } }
  }
}
