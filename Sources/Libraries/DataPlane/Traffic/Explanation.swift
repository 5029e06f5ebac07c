import HTTPCodec
import Primitives
import SnapshotModel

/// Why a request would go where it goes: every rule that was looked at, and what would apply to it.
public struct Explanation: Hashable, Sendable, Codable {
  public var method: String
  public var target: String
  public var authority: String
  public var port: UInt16
  /// The virtual host that matches the authority; nil if none does.
  public var virtualHost: String?
  public var rules: [Rule]
  /// Rules after the deciding one, which were not looked at.
  public var rulesNotReached: Int
  public var verdict: Verdict
  public var split: [Share]
  /// Policies of the deciding rule, as words.
  public var policies: [Policy]
  /// The access decision of each workload or gateway on the request's path; nil without any.
  public var access: [Access]?
  /// Rate limits of the whole mesh that the request counts towards; nil without any.
  public var rateLimits: [RateLimitView]?
  /// Endpoints of each cluster that may get the request.
  public var clusters: [ClusterView]

  public struct Rule: Hashable, Sendable, Codable {
    public var name: String
    /// `VirtualService default/reviews http[0]`; nil for a service's default route.
    public var origin: String?
    public var isDeciding: Bool
    /// Why the rule matched, or why each of its matches failed.
    public var reasons: [String]
  }

  public struct Verdict: Hashable, Sendable, Codable {
    public var kind: Kind
    /// One sentence for people.
    public var sentence: String
    /// The status the client would see when the mesh answers itself.
    public var status: UInt16?
    public var flags: String
    public enum Kind: String, Hashable, Sendable, Codable {
      case forward, redirect, directResponse, notFound, noCluster, blackHole, passthrough, denied
    }
  }

  public struct Share: Hashable, Sendable, Codable {
    public var cluster: String
    public var percent: Double
    public var exists: Bool
  }

  public struct Policy: Hashable, Sendable, Codable {
    public var name: String
    public var value: String
  }

  public struct ClusterView: Hashable, Sendable, Codable {
    public var name: String
    public var loadBalancer: String
    public var tls: String
    public var destinationRule: String?
    public var endpoints: [EndpointView]
    /// Endpoints beyond the limit of the list.
    public var endpointsNotShown: Int
    /// The percentage of the canary, during a release.
    public var canaryWeight: Int?
    public var canary: String?
    /// True if the cluster has no endpoints because it forwards to the original destination; otherwise nil.
    public var isOriginalDestination: Bool?
    /// What the route does to the headers of a request on its way here, which policies then see.
    public var requestChanges: [HeaderOperations] = []

    private enum CodingKeys: String, CodingKey {
      case name, loadBalancer, tls, destinationRule, endpoints, endpointsNotShown, canaryWeight, canary, isOriginalDestination
    }
  }

  public struct EndpointView: Hashable, Sendable, Codable {
    public var address: String
    public var workload: String?
    public var node: String?
    public var locality: String
    public var priority: Int
    public var weight: UInt32
    public var health: EndpointHealth
    public var isEligible: Bool
    /// True for a `LegacyHTTP` workload, else nil.
    public var isLegacyHTTP: Bool?
    /// The endpoint's site; nil for the local site.
    public var site: String?
  }
}

extension Explanation {
  /// Explains a request using the real routing code. Random choices are shown as percentages instead of being made.
  public init(_ request: some RequestView, _ context: RequestContext, in table: RouteTable, _ snapshot: MeshSnapshot) {
    method = request.text(request.methodName)
    target = request.text(request.target)
    authority = request.text(request.authority)
    port = context.port
    rules = []
    rulesNotReached = 0
    split = []
    policies = []
    clusters = []
    guard let found = Router.find(request, context, in: table), let portIndex = table.index(ofPort: context.port) else {
      verdict = Self.verdict(of: table.fallback)
      return
    }
    let host = table.ports[portIndex].virtualHosts[found.virtualHost]
    virtualHost = host.name
    let deciding = found.route?.route
    let reached = host.routes.prefix((deciding ?? host.routes.count) + 1)
    rules = reached.prefix(TrafficLimits.explainedRulesMax).enumerated().map { index, route in
      Self.rule(route, request, context, isDeciding: index == deciding)
    }
    rulesNotReached = host.routes.count - reached.count
    guard let reference = found.route else {
      verdict = Self.verdict(.noRoute, .notFound, "no rule of virtual host \(host.name) matches")
      return
    }
    let route = table[reference]
    verdict = Self.verdict(of: route, request, context, reference, snapshot)
    policies = Self.policies(of: route, request, match: reference.match)
    if case .forward(let destinations) = route.action {
      split = Self.split(destinations)
      clusters = Set(destinations.compactMap(\.cluster)).sorted().map { index in
        var view = ClusterView(snapshot.clusters.peek(index), snapshot)
        let own = destinations.first { $0.cluster == index }?.requestHeaders ?? .none
        view.requestChanges = [route.requestHeaders, own].filter { !$0.isEmpty }
        return view
      }
    }
    var random = SeededGenerator(seed: 0)
    if Router.route(request, context, in: table, random: &random).outcome.isPreflight {
      verdict = Verdict(kind: .directResponse, sentence: "a CORS preflight, which the proxy answers", status: 200, flags: "-")
    } else if verdict.kind == .forward, let fault = route.fault, let abort = fault.abort,
      fault.abortPartsPerMillion >= 1_000_000
    {
      verdict = Self.verdict(.faultAbort(abort), .directResponse, "aborted by fault injection")
    }
  }

  /// Evaluates a request at a gateway.
  ///
  /// - Parameter claims: the claims of the token that the gateway has verified.
  public init(
    _ request: some RequestView, isHTTPS: Bool, at gateway: GatewayListener, _ snapshot: MeshSnapshot,
    claims: VerifiedClaims? = nil
  ) {
    var context = RequestContext(port: gateway.port, isHTTPS: isHTTPS)
    context.claims = claims
    self.init(request, context, in: gateway.table, snapshot)
    guard !isHTTPS, Router.mustUseHTTPS(request, gateway.redirectHosts) else { return }
    for index in rules.indices { rules[index].isDeciding = false }
    split = []
    policies = []
    clusters = []
    var location: [UInt8] = []
    PathRewriting.appendHTTPSLocation(of: request, to: &location)
    verdict = Verdict(
      kind: .redirect, sentence: "redirected to \(String(decoding: location, as: UTF8.self)) by the Gateway (httpsRedirect)",
      status: 301, flags: "-")
  }

  /// Explains a request that a gateway answers by the settings of its listener, before any policy or route.
  public init(_ request: some RequestView, answeredWith reply: LocalReply, at gateway: GatewayListener) {
    let isRedirect: Bool = reply.status < 400
    let action: String = isRedirect ? "redirected to the path without escaped slashes" : "refused (\(reply.details))"
    let verdict = Verdict(
      kind: isRedirect ? .redirect : .denied, sentence: "\(action) by the settings of the gateway's listener",
      status: reply.status, flags: reply.flags.text)
    self.init(
      method: request.text(request.methodName), target: request.text(request.target),
      authority: request.text(request.authority), port: gateway.port,
      rules: [], rulesNotReached: 0, verdict: verdict, split: [], policies: [], clusters: [])
  }

  static func rule(
    _ route: Route, _ request: some RequestView, _ context: RequestContext, isDeciding: Bool
  ) -> Rule {
    let reasons = route.matches.map { match -> String in
      let failure = request.withBytes { match.failure(request, context, $0) }
      return failure.map { match.sentence(for: $0) } ?? "matches: \(match.conditions)"
    }
    return Rule(
      name: route.name, origin: route.origin?.description, isDeciding: isDeciding,
      reasons: reasons.isEmpty ? ["has no conditions"] : reasons)
  }

  static func split(_ destinations: [WeightedDestination]) -> [Share] {
    let total = destinations.reduce(0.0) { $0 + Double($1.weight) }
    return destinations.map { destination in
      let percent: Double =
        if destinations.count == 1 { 100 } else if total > 0 { 100 * Double(destination.weight) / total } else { 0 }
      return Share(cluster: destination.clusterName, percent: percent, exists: destination.cluster != nil)
    }
  }

  private static func verdict(of fallback: RouteTable.Fallback) -> Verdict {
    switch fallback {
    case .passthrough:
      Verdict(
        kind: .passthrough, sentence: "no virtual host claims this host and port: sent to its own address (ALLOW_ANY)",
        status: nil, flags: "-")
    case .blackHole: verdict(.blackHole, .blackHole, "no virtual host claims this host and port (REGISTRY_ONLY)")
    case .notFound: verdict(.noRoute, .notFound, "no virtual host of this gateway port claims this host")
    }
  }

  static func verdict(_ error: ProxyError, _ kind: Verdict.Kind, _ sentence: String) -> Verdict {
    let reply = LocalReply(error)
    return Verdict(kind: kind, sentence: sentence, status: reply.status, flags: reply.flags.text)
  }

  private static func verdict(
    of route: Route, _ request: some RequestView, _ context: RequestContext, _ reference: RouteReference,
    _ snapshot: MeshSnapshot
  ) -> Verdict {
    switch route.action {
    case .directResponse(let status, let body):
      return Verdict(kind: .directResponse, sentence: "answered with \(body.count) bytes", status: status, flags: "-")
    case .redirect(let redirect):
      var location: [UInt8] = []
      PathRewriting.appendLocation(of: request, context, route, redirect, match: reference.match, to: &location)
      let text = String(decoding: location, as: UTF8.self)
      return Verdict(kind: .redirect, sentence: "redirected to \(text)", status: redirect.status, flags: "-")
    case .forward(let destinations):
      return verdict(ofForwardingTo: destinations, isGatewayAPI: route.origin?.isGatewayAPI ?? false, snapshot)
    }
  }

  static func verdict(ofForwardingTo destinations: [WeightedDestination], isGatewayAPI: Bool, _ snapshot: MeshSnapshot)
    -> Verdict
  {
    let existing = destinations.compactMap(\.cluster)
    if existing.isEmpty {
      let names = destinations.map(\.clusterName).joined(separator: ", ")
      return verdict(.noCluster(isGatewayAPI: isGatewayAPI), .noCluster, "no such destination: \(names)")
    }
    func areThere(_ health: EndpointHealth) -> Bool {
      existing.contains { cluster in
        let cluster = snapshot.clusters.peek(cluster)
        return cluster.discovery == .originalDestination || cluster.endpoints.contains { $0.health == health }
      }
    }
    let names = existing.map { snapshot.clusters.name($0) }.joined(separator: ", ")
    if areThere(.healthy) { return Verdict(kind: .forward, sentence: "forwarded to \(names)", status: nil, flags: "-") }
    guard areThere(.unreachable) else {
      return verdict(.noHealthyUpstream, .forward, "forwarded, but no endpoint is healthy")
    }
    // Like the load balancer, fall back to endpoints on unreachable nodes, which may still respond.
    return Verdict(
      kind: .forward, sentence: "forwarded to \(names), although no node of its endpoints is in sight", status: nil,
      flags: "-")
  }
}

extension Explanation {
  private static func policies(of route: Route, _ request: some RequestView, match: Int?) -> [Policy] {
    var list: [Policy] = []
    func add(_ name: String, _ value: String?) { if let value { list.append(Policy(name: name, value: value)) } }
    if case .forward = route.action {
      add("timeout", route.timeout.map { "\($0.inSeconds) s" } ?? "none")
      list += policies(of: route.retry, request)
    }
    if let fault = route.fault {
      add("delay", fault.delayDuration.map { "\($0.inSeconds) s for \(percent(fault.delayPartsPerMillion))" })
      add("abort", fault.abort.map { "\(text($0)) for \(percent(fault.abortPartsPerMillion))" })
    }
    var authorizers = route.authorizers
    if case .forward(let destinations) = route.action { authorizers += destinations.flatMap(\.authorizers) }
    for asked in authorizers { add("authorizer", "\(asked.authorizer.service) decides") }
    for mirror in route.mirrors { add("mirror", "\(mirror.clusterName) for \(percent(mirror.partsPerMillion))") }
    add(newPath, PathRewriting.path(of: request, route, match: match).map { String(decoding: $0, as: UTF8.self) })
    add(newAuthority, route.authority(destination: 0).map { String(decoding: $0, as: UTF8.self) })
    add("request headers", text(route.requestHeaders))
    add("response headers", text(route.responseHeaders))
    if route.cors != nil { add("cors", "yes") }
    return list
  }

  private static func percent(_ partsPerMillion: UInt32) -> String { "\(Double(partsPerMillion) / 10_000) %" }

  private static func policies(of retry: RetryPolicy?, _ request: some RequestView) -> [Policy] {
    guard let retry, retry.attempts > 0 else { return [Policy(name: "retries", value: "none")] }
    let method: HTTPMethod = request.withBytes { HTTPMethod($0.extracting(request.methodName)) }
    let withheld: RetryConditions = RetryDecision.conditions(of: retry, withheldFrom: method)
    let perTry = retry.perTryTimeout.map { ", \($0.inSeconds) s a try" } ?? ""
    let words = retry.conditions.subtracting(withheld).words + retry.statusCodes.map(String.init)
    let retries = Policy(name: "retries", value: "\(retry.attempts) on \(words.joined(separator: ","))\(perTry)")
    if withheld.isEmpty { return [retries] }
    let reason = "a \(request.text(request.methodName)) that may have run needs them written in retryOn"
    return [retries, Policy(name: "no retry", value: "on \(withheld.words.joined(separator: ",")): \(reason)")]
  }

  private static func text(_ abort: FaultPolicy.Abort) -> String {
    switch abort {
    case .http(let status): "status \(status)"
    case .grpc(let status): "gRPC status \(status)"
    }
  }

  private static func text(_ operations: HeaderOperations) -> String? {
    let words =
      operations.remove.map { "-\($0.decoded)" } + operations.set.map { "\($0.name.decoded)=\($0.value.decoded)" }
      + operations.add.map { "+\($0.name.decoded)=\($0.value.decoded)" }
    return words.isEmpty ? nil : words.joined(separator: " ")
  }
}

extension Explanation.ClusterView {
  init(_ cluster: Cluster, _ snapshot: MeshSnapshot) {
    let anyHealthy = cluster.endpoints.contains { $0.health == .healthy }
    let shown = cluster.endpoints.prefix(TrafficLimits.explainedEndpointsMax)
    self.init(
      name: cluster.name, loadBalancer: cluster.loadBalancer.algorithm.word, tls: cluster.tls.word,
      destinationRule: cluster.destinationRule,
      endpoints: shown.map { endpoint in
        let facts = endpoint.workload.flatMap {
          snapshot.workloads.indices.contains($0) ? snapshot.workloads[$0] : nil
        }
        let address = endpoint.isForOtherPorts ? endpoint.address : AddressForm.hostPort(endpoint.address, endpoint.port)
        let isLastResort = !anyHealthy && endpoint.health == .unreachable
        return Explanation.EndpointView(
          address: address, workload: facts.map { "\($0.namespace)/\($0.name)" },
          node: facts?.shownNode, locality: endpoint.locality.description, priority: endpoint.priority,
          weight: endpoint.weight, health: endpoint.health, isEligible: endpoint.health == .healthy || isLastResort,
          isLegacyHTTP: endpoint.mesh?.isLegacyHTTP == true ? true : nil, site: facts?.site?.string)
      }, endpointsNotShown: cluster.endpoints.count - shown.count, canaryWeight: cluster.release?.weight,
      canary: cluster.release?.canaryName, isOriginalDestination: cluster.discovery == .originalDestination ? true : nil)
  }

  public func cluster(in snapshot: MeshSnapshot) -> Cluster? {
    snapshot.clusters.indices.first { snapshot.clusters.name($0) == name }.map { snapshot.clusters.peek($0) }
  }

  /// The eligible endpoints, excluding lower-priority ones that are unused while all higher-priority ones are healthy.
  public var endpointsInUse: [Explanation.EndpointView] {
    let eligible = endpoints.filter(\.isEligible)
    guard canary == nil, let first = eligible.map(\.priority).min(),
      endpoints.allSatisfy({ $0.isEligible || $0.priority != first })
    else { return eligible }
    return eligible.filter { $0.priority == first }
  }
}

extension RouteMatch {
  /// All conditions of the match, as one line of text.
  fileprivate var conditions: String {
    var parts: [String] = []
    func add(_ name: String, _ match: StringMatch?) { if let match { parts.append("\(name) \(match.words)") } }
    if let path { parts.append("path \(path.words)") }
    add("scheme", scheme)
    add("method", method)
    add("authority", authority)
    for field in headers { add("header \(field.nameText)", field.match) }
    for field in withoutHeaders { add("header \(field.nameText) not", field.match) }
    for field in queryParameters { add("query parameter \(field.nameText)", field.match) }
    return parts.isEmpty ? "everything" : parts.joined(separator: ", ")
  }
}

extension RequestView {
  /// Bytes of a range as text for people.
  func text(_ range: Range<Int>) -> String {
    withBytes { bytes in
      var copy: [UInt8] = []
      copy.append(bytes.extracting(range))
      return String(decoding: copy, as: UTF8.self)
    }
  }
}
