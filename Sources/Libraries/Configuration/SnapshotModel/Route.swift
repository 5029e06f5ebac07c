public struct Route: Sendable {
  /// Name written by the user, else `default`.
  public var name: String
  /// Which object and rule this came from; nil for a service's default route.
  public var origin: RouteOrigin?
  /// Alternatives; empty matches everything.
  public var matches: [RouteMatch]
  public var action: RouteAction
  /// Total time including retries; nil = none.
  public var timeout: Duration?
  /// nil = no retries.
  public var retry: RetryPolicy?
  public var fault: FaultPolicy?
  public var mirrors: [MirrorPolicy]
  public var cors: CORSPolicy?
  public var rewrite: RewritePolicy?
  public var requestHeaders: HeaderOperations
  public var responseHeaders: HeaderOperations
  public var session: SessionPersistence?
  /// The external authorizers that must allow a request first, in this order.
  public var authorizers: [RouteAuthorizer] = []
  /// At a port that Istio Gateways of several namespaces share: the position among them of the first Gateway of the namespace
  /// that publishes this route.
  public var istioGateway: Int32 = 0

  public init(
    name: String, origin: RouteOrigin?, matches: [RouteMatch], action: RouteAction, timeout: Duration? = nil,
    retry: RetryPolicy? = nil, fault: FaultPolicy? = nil, mirrors: [MirrorPolicy] = [], cors: CORSPolicy? = nil,
    rewrite: RewritePolicy? = nil, requestHeaders: HeaderOperations = .none, responseHeaders: HeaderOperations = .none
  ) {
    self.name = name
    self.origin = origin
    self.matches = matches
    self.action = action
    self.timeout = timeout
    self.retry = retry
    self.fault = fault
    self.mirrors = mirrors
    self.cors = cors
    self.rewrite = rewrite
    self.requestHeaders = requestHeaders
    self.responseHeaders = responseHeaders
  }
}

extension Route {
  public var destinations: [WeightedDestination] { if case .forward(let all) = action { all } else { [] } }

  /// The hosts of its destinations.
  public var services: [String] { destinations.map { ClusterName($0.clusterName)?.host ?? $0.clusterName } }

  /// The status with which the route rejects all requests; nil if it does not reject them.
  public var refusalStatus: UInt16? {
    if case .directResponse(let status, _) = action { return status >= 400 ? status : nil }
    guard let fault, fault.abortPartsPerMillion >= 1_000_000, let abort = fault.abort else { return nil }
    if case .http(let status) = abort { return status }
    return 403
  }

  /// Nil if the route serves some requests, or only injects a fault.
  public var restriction: RouteRestriction? {
    if case .directResponse(let status, _) = action { return RouteRestriction(answering: Int(status)) }
    guard refusalStatus != nil else { return nil }
    return fault?.abort.flatMap(RouteRestriction.init(aborting:))
  }

  /// Whether the route blocks some requests, which must then not reach the application by another route.
  var isGuard: Bool { restriction != nil || !authorizers.isEmpty || destinations.contains { !$0.authorizers.isEmpty } }
}

/// Where a route was written, for `explain` and `config routes`.
public struct RouteOrigin: Sendable, Hashable, Codable, CustomStringConvertible {
  public var kind: String
  public var namespace: String
  public var name: String
  /// The rule's index in the object's `http`, `tcp` or `tls` list.
  public var rule: Int
  /// `http`, `tcp` or `tls`.
  public var list: String
  /// Set for a rule of a delegate.
  public var root: Root? = nil

  /// The root VirtualService that delegated to this route.
  public struct Root: Sendable, Hashable {
    public let namespace: String
    public let name: String
    public let delegatesAllPaths: Bool

    public init(namespace: String, name: String, delegatesAllPaths: Bool) {
      self.namespace = namespace
      self.name = name
      self.delegatesAllPaths = delegatesAllPaths
    }
  }

  private enum CodingKeys: String, CodingKey { case kind, namespace, name, rule, list }

  public init(kind: String, namespace: String, name: String, rule: Int, list: String = "http") {
    self.kind = kind
    self.namespace = namespace
    self.name = name
    self.rule = rule
    self.list = list
  }
  public var object: String { "\(kind) \(namespace)/\(name)" }
  public var description: String { "\(object) \(list)[\(rule)]" }
}

public enum RouteAction: Sendable {
  /// Forwards to one or more destinations. A sole destination's weight is ignored; otherwise all weights are positive.
  case forward([WeightedDestination])
  case redirect(RedirectPolicy)
  case directResponse(status: UInt16, body: [UInt8])
}

public struct WeightedDestination: Sendable {
  /// nil when the host, port or subset does not exist: 503 NC.
  public var cluster: ClusterIndex?
  /// The cluster's name, even if the cluster does not exist.
  public var clusterName: String
  public var weight: UInt32
  public var requestHeaders: HeaderOperations
  public var responseHeaders: HeaderOperations
  /// The external authorizers for this destination, called after those of the route.
  public var authorizers: [RouteAuthorizer] = []
  public init(
    cluster: ClusterIndex?, clusterName: String, weight: UInt32, requestHeaders: HeaderOperations = .none,
    responseHeaders: HeaderOperations = .none
  ) {
    self.cluster = cluster
    self.clusterName = clusterName
    self.weight = weight
    self.requestHeaders = requestHeaders
    self.responseHeaders = responseHeaders
  }
}
