import MeshObjects
import Primitives
import SnapshotModel

extension GatewayAPI {
  /// Turns rules of HTTPRoutes and GRPCRoutes into routes, in the order in which they precede each other.
  final class HTTPRouteCompiler {
    private let references: ReferenceTable
    private let defaultRetry: RetryPolicy
    private let earlier: Cache
    /// The route objects that this compiler was asked for. They stay valid while no destination changes.
    private(set) var cache: Cache = [:]

    typealias Cache = [Place: (written: [HTTPRule], matches: [Match])]
    /// A route with the host name that it matches. More specific host names come first.
    typealias Candidate = (route: Topology.Route, hostname: String, gateway: ObjectKey?)
    /// Resolves a backend's host and port to a cluster for the current client.
    typealias Destination = (_ target: ReferenceTable.Target) -> DestinationAnswer
    /// Like `Destination`, but for traffic through a given Gateway. The Gateway is nil for other traffic.
    typealias GatewayDestination =
      (_ target: ReferenceTable.Target, _ gateway: ObjectKey?) -> DestinationAnswer

    /// Where a route is attached, which decides what it may refer to.
    struct Place: Hashable {
      let route: ObjectKey
      let gateway: ObjectKey?
      let port: UInt16
      var parent: ReferenceTable.Parent { gateway == nil ? .mesh : .gateway }
    }

    /// One entry of a rule's `matches`. All entries of a route object share `routes`, which has one route for each rule.
    typealias Match = (rank: [Int], condition: Shared<RouteMatch>, rule: Int, routes: [SnapshotModel.Route])

    init(_ topology: Topology, _ settings: MeshSettings, reusing earlier: Cache = [:]) {
      references = topology.references
      defaultRetry = settings.snapshot.defaultRetry
      self.earlier = earlier
    }

    /// The routes of one host, ordered by specificity.
    ///
    /// - Parameter port: the target port of redirects that name neither a port nor a scheme.
    func routes(_ candidates: [Candidate], port: UInt16, _ destination: GatewayDestination) -> [SnapshotModel.Route] {
      let entries = candidates.flatMap { item in
        let place = Place(route: item.route.key, gateway: item.gateway, port: port)
        return matches(of: item.route.rules, at: place, destination).map { (host: item.hostname, match: $0) }
      }
      // The sort is stable, so ties keep the order of routes (oldest first, then by name) and of their rules.
      let ordered = entries.sorted { a, b in
        a.host == b.host ? a.match.rank.lexicographicallyPrecedes(b.match.rank) : HostName.isMoreSpecific(a.host, b.host)
      }
      var result: [SnapshotModel.Route] = []
      for (_, match) in ordered {
        // Merge consecutive matches of the same rule into one route.
        let route = match.routes[match.rule]
        if result.isEmpty || result[result.count - 1].origin != route.origin { result.append(route) }
        result[result.count - 1].matches.append(match.condition.value)
      }
      return result
    }

    private func matches(of rules: [HTTPRule], at place: Place, _ destination: GatewayDestination) -> [Match] {
      if cache[place] == nil { cache[place] = earlier[place] }
      if let known = cache[place], known.written == rules { return known.matches }
      let routes = rules.enumerated().map { index, rule in
        route(rule, at: place, RouteOrigin(place.route, rule: index)) { destination($0, place.gateway) }
      }
      let matches = rules.enumerated().flatMap { index, rule -> [Match] in
        rule.matches.compactMap { match in (try? Self.compile(match)).map { (Self.rank(match), Shared($0), index, routes) } }
      }
      cache[place] = (rules, matches)
      return matches
    }

    /// The precedence key, lowest first: exact path, longer prefix, regex, then method, more headers, more query parameters.
    private static func rank(_ match: HTTPMatch) -> [Int] {
      let path: [Int]
      if let grpc = match.grpc {
        path = [0, grpc.isRegex ? 1 : 0, -(grpc.service?.utf8.count ?? 0), -(grpc.method?.utf8.count ?? 0)]
      } else {
        switch match.path {
        case .exact(let text): path = [0, 0, -text.utf8.count, 0]
        case .prefix(let text): path = [text.isEmpty ? 3 : 1, 0, -text.utf8.count, 0]
        case .regex(let text): path = [2, 0, -text.utf8.count, 0]
        }
      }
      return path + [match.method == nil ? 1 : 0, -match.headers.count, -match.query.count]
    }

    /// Throws when a pattern no longer compiles: it then matches nothing.
    private static func compile(_ match: HTTPMatch) throws -> RouteMatch {
      var result = RouteMatch()
      switch match.path {
      case .exact(let text): result.path = .exact(Array(text.utf8))
      // Keep a match-all prefix, because a prefix rewrite needs to know what to replace.
      case .prefix(let text): result.path = text.isEmpty && match.grpc != nil ? nil : .segmentPrefix(Array(text.utf8))
      case .regex(let text): result.path = .regex(try Pattern(text))
      }
      result.method = match.method.map { .exact(Array($0.utf8)) }
      result.headers = try match.headers.map(field)
      result.queryParameters = try match.query.map(field)
      return result
    }

    private static func field(_ written: Field) throws -> FieldMatch {
      let match: StringMatch = written.isRegex ? .regex(try Pattern(written.value)) : .exact(Array(written.value.utf8))
      return FieldMatch(name: Array(written.name.utf8), match: match)
    }

    // MARK: Actions

    /// Compiles a rule without its matches. It redirects or forwards, and answers 500 for an unsupported filter or no backend.
    private func route(
      _ rule: HTTPRule, at place: Place, _ origin: RouteOrigin, _ destination: Destination
    ) -> SnapshotModel.Route {
      let name = rule.name.isEmpty ? "\(place.route.namespace).\(place.route.name).\(origin.rule)" : rule.name
      // Treat the filters of a sole backend as filters of the rule.
      let ofSoleBackend = rule.backends.count == 1 ? rule.backends[0].filters : []
      let filters = rule.filters + ofSoleBackend
      var route = SnapshotModel.Route(name: name, origin: origin, matches: [], action: Self.serverError)
      route.retry = retry(rule)
      route.session = rule.session?.persistence(of: origin.description, rule.matches)
      // With retries, the backend timeout limits each attempt instead of the whole request. Zero disables a timeout.
      route.timeout = [rule.requestTimeout, rule.retry == nil ? rule.backendTimeout : nil]
        .compactMap { $0 }.filter { $0 > .zero }.min()
      for filter in filters { apply(filter, to: &route, place, destination) }
      let isUnsupported = filters.contains { if case .unsupported = $0 { true } else { false } }
      if isUnsupported { return route }
      if let redirect = filters.lazy.compactMap({ Self.redirect($0, port: place.port) }).first {
        route.action = .redirect(redirect)
        return route
      }
      let weighted = rule.backends.filter { $0.weight > 0 }
      if !weighted.isEmpty {
        route.action = .forward(
          weighted.map { self.destination($0, at: place, hasOwnFilters: rule.backends.count > 1, destination) })
      }
      return route
    }

    /// The response for a rule that has no usable backend.
    private static let serverError = RouteAction.directResponse(status: 500, body: [])

    private func destination(
      _ backend: Backend, at place: Place, hasOwnFilters: Bool, _ destination: Destination
    ) -> WeightedDestination {
      let reference = backend.reference
      var result = WeightedDestination(
        cluster: nil, clusterName: "\(reference.kind) \(reference.namespace ?? place.route.namespace)/\(reference.name)",
        weight: UInt32(clamping: backend.weight))
      let target = try? references.backend(reference, of: place.route, at: place.parent)
      if let target {
        let found = destination(target)
        result.cluster = found.cluster
        result.clusterName = found.name
      }
      guard hasOwnFilters else { return result }
      for filter in backend.filters {
        switch filter {
        case .requestHeaders(let change): result.requestHeaders = Self.operations(change)
        case .responseHeaders(let change): result.responseHeaders = Self.operations(change)
        case .externalAuth(let written): result.authorizers.append(authorizer(written, place, destination))
        // These filters cannot apply to one of several backends, so that backend's share fails, as with an unknown filter.
        case .redirect, .rewrite, .mirror, .cors, .unsupported: result.cluster = nil
        }
      }
      return result
    }

    private func apply(
      _ filter: Filter, to route: inout SnapshotModel.Route, _ place: Place, _ destination: Destination
    ) {
      switch filter {
      case .requestHeaders(let change): route.requestHeaders = Self.joined(route.requestHeaders, Self.operations(change))
      case .responseHeaders(let change): route.responseHeaders = Self.joined(route.responseHeaders, Self.operations(change))
      case .rewrite(let rewrite): route.rewrite = Self.rewrite(rewrite)
      case .cors(let cors): route.cors = Self.cors(cors)
      case .mirror(let mirror):
        let target = try? references.backend(mirror.backend, of: place.route, at: place.parent)
        let found = target.map(destination)
        route.mirrors.append(
          MirrorPolicy(
            cluster: found?.cluster, clusterName: found?.name ?? mirror.backend.name, partsPerMillion: mirror.partsPerMillion))
      case .externalAuth(let written): route.authorizers.append(authorizer(written, place, destination))
      case .redirect, .unsupported: break
      }
    }

    private func authorizer(_ written: ExternalAuth, _ place: Place, _ destination: Destination) -> RouteAuthorizer {
      let target = try? references.backend(written.backend, of: place.route, at: place.parent)
      let service = CalledService(host: target?.host ?? written.backend.name, port: target?.port ?? written.backend.port ?? 0)
      return RouteAuthorizer(cluster: target.flatMap { destination($0).cluster }, authorizer: written.authorizer(service))
    }

    private static func joined(_ first: HeaderOperations, _ second: HeaderOperations) -> HeaderOperations {
      HeaderOperations(remove: first.remove + second.remove, set: first.set + second.set, add: first.add + second.add)
    }

    private static func operations(_ change: HeaderChange) -> HeaderOperations {
      func field(_ field: Field) -> HeaderOperations.Field { HeaderCompiler.field((field.name.lowercased(), field.value)) }
      return HeaderOperations(
        remove: change.remove.map { Array($0.lowercased().utf8) }, set: change.set.map(field), add: change.add.map(field))
    }

    private static func rewrite(_ written: Rewrite) -> RewritePolicy {
      let authority = written.hostname.map { Array($0.utf8) }
      switch written.path {
      case .full(let path): return RewritePolicy(uri: whole(path), authority: authority)
      case .prefix(let prefix): return RewritePolicy(uri: .replace(Array(prefix.utf8)), authority: authority)
      case nil: return RewritePolicy(uri: nil, authority: authority)
      }
    }

    /// A rewrite that replaces the whole path, whichever part matched.
    private static func whole(_ path: String) -> RewritePolicy.URI? {
      guard let everything = try? Pattern("^.*$") else { return nil }
      let substitution = path.utf8.flatMap { $0 == ASCII.backslash ? [ASCII.backslash, ASCII.backslash] : [$0] }
      return .regex(everything, substitution: substitution)
    }

    private static func redirect(_ filter: Filter, port: UInt16) -> RedirectPolicy? {
      guard case .redirect(let written) = filter else { return nil }
      let destination: RedirectPolicy.Port =
        if let number = written.port {
          .number(number)
        } else if written.scheme != nil {
          .fromProtocolDefault
        } else {
          .number(port)
        }
      var policy = RedirectPolicy(
        uri: nil, prefixRewrite: nil, authority: written.hostname.map { Array($0.utf8) },
        scheme: written.scheme.map { Array($0.utf8) }, port: destination, status: UInt16(clamping: written.status))
      switch written.path {
      case .full(let path): policy.uri = Array(path.utf8)
      case .prefix(let prefix): policy.prefixRewrite = Array(prefix.utf8)
      case nil: break
      }
      return policy
    }

    private static func cors(_ written: CORS) -> CORSPolicy {
      let origins = written.origins.compactMap { origin -> StringMatch? in
        if origin == "*" { return .present }
        guard origin.utf8.contains(ASCII.asterisk) else { return .exact(Array(origin.utf8)) }
        let pattern = origin.split(separator: "*", omittingEmptySubsequences: false).map { Pattern.quoted(String($0)) }
        return (try? Pattern(pattern.joined(separator: ".*"))).map { .regex($0) }
      }
      return CORSPolicy(
        allowOrigins: origins, allowMethods: written.methods, allowHeaders: written.headers, exposeHeaders: written.exposed,
        maxAge: written.maxAge, allowCredentials: written.allowsCredentials ? true : nil, forwardUnmatchedPreflights: false)
    }

    /// With a `retry` block every failure of the connection is tried again (Gateway API, HTTPRouteRetry).
    private func retry(_ rule: HTTPRule) -> RetryPolicy? {
      guard let written = rule.retry else { return defaultRetry.attempts > 0 ? defaultRetry : nil }
      let attempts = written.attempts ?? 2
      guard attempts > 0 else { return nil }
      var policy = defaultRetry
      policy.attempts = attempts
      policy.perTryTimeout = rule.backendTimeout.flatMap { $0 > .zero ? $0 : nil }
      policy.conditions.formUnion([.connectFailure, .reset, .retriableStatusCodes])
      policy.implied = []
      policy.statusCodes = written.codes.map { UInt16(clamping: $0) }.sorted()
      if let backoff = written.backoff { policy.backoff = backoff }
      return policy
    }
  }
}
