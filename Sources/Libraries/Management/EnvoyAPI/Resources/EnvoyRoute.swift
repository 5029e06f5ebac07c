import Primitives
import SnapshotModel
import Traffic

/// One route of the snapshot as Envoy's routes: one for each alternative of its match.
struct EnvoyRoute {
  let route: Route
  /// The port that clients specify in their requests.
  let port: UInt16
  var isHTTPS = false
  let translation: Translation

  static let corsFilter = "envoy.filters.http.cors"
  /// These headers tell nodes the calling workload, and which of a workload's services is being called.
  static let sourceHeader = "x-mesh-source"
  static let serviceHeader = "x-mesh-service"

  private var snapshot: MeshSnapshot { translation.snapshot }

  var messages: [V3.Route] {
    // A port without a declared protocol needs a separate route for gRPC calls, whose cluster speaks HTTP/2.
    let hasUndeclaredPort = route.destinations.compactMap(\.cluster).contains { snapshot.clusters[$0].protocol == .auto }
    return route.alternatives.flatMap { match in
      (hasUndeclaredPort ? [message(match, onlyGRPC: true)] : []) + [message(match, onlyGRPC: false)]
    }
  }

  private func message(_ match: RouteMatch, onlyGRPC: Bool) -> V3.Route {
    var message = V3.Route()
    message.name = match.name.map { "\(route.name).\($0)" } ?? route.name
    message.match = Self.conditions(match)
    if onlyGRPC { message.match.grpc = .init() }
    if route.hasAuthorizers {
      translation.note("\(route.place): the external authorizer of a route is not given to Envoy; its requests are denied")
      message.directResponse.status = 403
      return message
    }
    if route.session != nil { translation.note("\(route.place): Envoy routes without session persistence") }
    message.requestHeadersToAdd = route.requestHeaders.additions
    message.requestHeadersToRemove = route.requestHeaders.removals
    message.responseHeadersToAdd = route.responseHeaders.additions
    message.responseHeadersToRemove = route.responseHeaders.removals
    switch route.action {
    case .directResponse(let status, let body):
      message.directResponse.status = Int(status)
      if !body.isEmpty { message.directResponse.body.inlineBytes = body[...] }
    case .redirect(let policy): message.redirect = redirect(policy, match)
    case .forward(let destinations):
      message.route = forwarding(to: destinations, match, onlyGRPC: onlyGRPC)
      if let first = destinations.first?.cluster {
        message.decorator.operation = "\(snapshot.clusters[first].host):\(snapshot.clusters[first].port)/*"
        message.decorator.propagate = false
      }
      if let fault = route.fault { message.typedPerFilterConfig[V3.HTTPFault.filterName] = V3.HTTPFault(fault).packed }
      if let cors = route.cors { message.typedPerFilterConfig[Self.corsFilter] = Self.cors(cors).packed }
    }
    return message
  }

  private static func conditions(_ match: RouteMatch) -> V3.RouteMatch {
    var message = V3.RouteMatch(match)
    message.headers += match.withoutHeaders.filter(\.claim.isEmpty).map { field in
      var header = V3.HeaderMatcher(field, isInverted: true)
      header.treatMissingHeaderAsEmpty = field.match != .present
      return header
    }
    message.queryParameters = match.queryParameters.map { field in
      V3.QueryParameterMatcher {
        $0.name = field.name.decoded
        if field.match == .present { $0.presentMatch = true } else { $0.stringMatch = V3.StringMatcher(field.match) }
      }
    }
    // A condition on a JWT claim is matched against the metadata of the verified token, not against a header.
    for (fields, isInverted) in [(match.headers, false), (match.withoutHeaders, true)] {
      for field in fields where !field.claim.isEmpty {
        let scalar: ValueMatch? =
          if case .exact(let text) = field.match { .exact(text) } else if field.match == .present { .present } else { nil }
        var claim = TokenFilter.claim(field.claim, V3.StringMatcher(field.match), or: scalar)
        claim.invert = isInverted
        message.dynamicMetadata.append(claim)
      }
    }
    return message
  }

  // MARK: Forwarding

  private func forwarding(to destinations: [WeightedDestination], _ match: RouteMatch, onlyGRPC: Bool) -> V3.RouteAction {
    var action = V3.RouteAction()
    action.weightedClusters.clusters = destinations.map { cluster($0, onlyGRPC: onlyGRPC) }
    if route.origin?.isGatewayAPI == true { action.clusterNotFoundResponseCode = .internalServerError }
    action.timeout = route.timeout ?? .zero
    if let retries = V3.RetryPolicy(retrying: route.retry) { action.retryPolicy = retries }
    action.hashPolicy = V3.HashPolicy.policies(of: route, snapshot)
    action.requestMirrorPolicies = route.mirrors.compactMap(mirror)
    if let host = route.rewrite?.authority?.decoded ?? route.requestHeaders.newHost { action.hostRewriteLiteral = host }
    if snapshot.settings.proxy.headers.tellsHost { action.appendXForwardedHost = true }
    switch route.rewrite?.uri {
    case nil: break
    case .replace(let path): action.regexRewrite = Self.replacing(match, with: path)
    case .regex(let pattern, let substitution): action.regexRewrite = Self.rewrite(pattern.source, substitution.decoded)
    }
    return action
  }

  private func cluster(_ destination: WeightedDestination, onlyGRPC: Bool) -> V3.ClusterWeight {
    var message = V3.ClusterWeight()
    message.name = destination.cluster.map { translation.use($0, as: onlyGRPC ? .http2 : .requests) } ?? "UnknownService"
    message.weight = Int(max(1, destination.weight))
    message.requestHeadersToAdd = destination.requestHeaders.additions + meshHeaders(destination.cluster)
    message.requestHeadersToRemove = destination.requestHeaders.removals
    message.responseHeadersToAdd = destination.responseHeaders.additions
    message.responseHeadersToRemove = destination.responseHeaders.removals
    if let host = destination.requestHeaders.newHost { message.hostRewriteLiteral = host }
    return message
  }

  private func meshHeaders(_ cluster: ClusterIndex?) -> [V3.HeaderValueOption] {
    guard let cluster, let index = snapshot.clusters[cluster].service, !snapshot.services[index].isExternal else { return [] }
    let source = V3.HeaderValueOption(Self.sourceHeader, format: "%ENVIRONMENT(\(Bootstrap.workloadVariable))%")
    guard snapshot.sharing.contains(index) else { return [source] }
    let service = snapshot.services[index]
    return [source, V3.HeaderValueOption(Self.serviceHeader, format: "\(service.namespace)/\(service.host)")]
  }

  private func mirror(_ policy: MirrorPolicy) -> V3.RequestMirrorPolicy? {
    guard let cluster = policy.cluster else { return nil }
    return V3.RequestMirrorPolicy {
      $0.cluster = translation.use(cluster)
      $0.runtimeFraction.defaultValue = V3.FractionalPercent(partsPerMillion: policy.partsPerMillion)
      $0.disableShadowHostSuffixAppend = true
    }
  }

  private static func cors(_ policy: CORSPolicy) -> V3.CorsPolicy {
    V3.CorsPolicy {
      $0.allowOriginStringMatch = policy.allowOrigins.map { V3.StringMatcher($0) }
      $0.allowMethods = policy.allowMethods.joined(separator: ",")
      $0.allowHeaders = policy.allowHeaders.joined(separator: ",")
      $0.exposeHeaders = policy.exposeHeaders.joined(separator: ",")
      $0.maxAge = policy.maxAge.map { "\($0.components.seconds)" } ?? ""
      $0.allowCredentials = policy.allowCredentials
      $0.forwardNotMatchingPreflights = policy.forwardUnmatchedPreflights
    }
  }

  // MARK: Paths and redirects

  /// Replaces the matched prefix, or else the whole path, as `PathRewriting` does.
  private static func replacing(_ match: RouteMatch, with path: [UInt8]) -> V3.RegexMatchAndSubstitute {
    let literal = path.decoded.replacing("\\", with: "\\\\")
    switch match.path {
    case .prefix(let prefix): return rewrite("(?i)^\(Pattern.quoted(prefix.decoded))(.*)$", literal + "\\1")
    case .segmentPrefix(let prefix):
      let start = literal.isEmpty ? "/" : literal
      return rewrite("(?i)^\(Pattern.quoted(prefix.withoutLastSlash))\(start.hasSuffix("/") ? "/?" : "")(.*)$", start + "\\1")
    case .exact, .regex, nil: return rewrite("^.*$", literal)
    }
  }

  private static func rewrite(_ pattern: String, _ substitution: String) -> V3.RegexMatchAndSubstitute {
    V3.RegexMatchAndSubstitute {
      $0.pattern.regex = pattern
      $0.substitution = substitution
    }
  }

  private func redirect(_ policy: RedirectPolicy, _ match: RouteMatch) -> V3.RedirectAction {
    var action = V3.RedirectAction()
    if let scheme = policy.scheme { action.schemeRedirect = scheme.decoded }
    if let host = policy.authority { action.hostRedirect = host.decoded }
    if let port = redirectPort(policy) { action.portRedirect = Int(port) }
    if let path = policy.uri {
      action.pathRedirect = path.decoded
    } else if let prefix = policy.prefixRewrite {
      action.regexRewrite = Self.replacing(match, with: prefix)
    }
    switch policy.status {
    case 302: action.responseCode = .found
    case 303: action.responseCode = .seeOther
    case 307: action.responseCode = .temporaryRedirect
    case 308: action.responseCode = .permanentRedirect
    default: action.responseCode = .movedPermanently
    }
    return action
  }

  /// Envoy cannot strip a non-default port from the request's host, so the scheme's default port is set explicitly.
  private func redirectPort(_ policy: RedirectPolicy) -> UInt16? {
    func usualPort(isHTTPS: Bool) -> UInt16 { isHTTPS ? 443 : 80 }
    let usual = usualPort(isHTTPS: policy.scheme.map { $0.decoded == "https" } ?? isHTTPS)
    let wanted: UInt16
    switch policy.port {
    case .number(let number): wanted = number
    case .fromRequestPort: wanted = port
    case nil where policy.scheme == nil: return nil
    case .fromProtocolDefault, nil: wanted = usual
    }
    let hasNoPortToStrip: Bool = policy.authority != nil || port == usualPort(isHTTPS: isHTTPS)
    return wanted == usual && hasNoPortToStrip ? nil : wanted
  }
}

extension HeaderOperations {
  fileprivate var additions: [V3.HeaderValueOption] {
    let replaced = self.set.filter { Self.isEditable($0.name) }.map { V3.HeaderValueOption($0, appends: false) }
    return replaced + add.filter { Self.isEditable($0.name) }.map { V3.HeaderValueOption($0, appends: true) }
  }

  fileprivate var removals: [String] { remove.filter(Self.isEditable).map(\.decoded) }

  fileprivate var newHost: String? {
    (self.set + add).last { ["host", ":authority"].contains($0.name.decoded) }?.value.decoded
  }

  /// Envoy rejects routes that edit the host or a pseudo-header.
  private static func isEditable(_ name: [UInt8]) -> Bool { name.first != UInt8(ascii: ":") && name.decoded != "host" }
}
