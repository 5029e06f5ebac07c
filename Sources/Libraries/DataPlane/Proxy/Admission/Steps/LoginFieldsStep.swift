import HTTPCodec
import SnapshotModel
import Traffic

/// Keeps the cookies of logins from everybody but the gateway, and lets no client send the headers that logins set. Browsers send a
/// cookie to every port of a host, and with `cookieDomain` to other hosts, so this runs at listeners without a login too.
enum LoginFieldsStep {
  /// Runs before all other steps, because a filter, route or error page could otherwise leak a login cookie.
  static func run(_ request: some RequestSubject, _ pipeline: AdmissionPipeline) -> StepResult {
    guard case .gateway(let gateway) = pipeline.point.kind, let exchange = request.routedRequest,
      let logins = exchange.snapshot.gateways[gateway].access.logins
    else { return .passed }
    let cookies: RequestCookies? = RequestCookies.take(beginningWith: RequestCookies.loginPrefix.utf8, from: &exchange.head)
    let sentHeaders: [GatewayLogins.ReservedHeader] = logins.reservedHeaders.filter {
      exchange.head.headers.containsSpelling(of: $0.name)
    }
    if cookies == nil, sentHeaders.isEmpty { return .passed }
    let progress = LoginProgress()
    progress.cookies = cookies ?? RequestCookies()
    progress.reservedHeaders = sentHeaders
    pipeline.findings.login = progress
    // Route again without the login cookies, or a route matching on `cookie` could guess them piece by piece.
    return cookies == nil ? .passed : StepResult(GatewayRouting.routeAgain(exchange, pipeline))
  }

  /// Runs the rest of the step once the route is final.
  static func finish(_ exchange: Exchange, _ progress: LoginProgress, _ logins: GatewayLogins) {
    guard case .forward(let cluster, _) = exchange.routing.plan.outcome else { return }
    for header in progress.reservedHeaders {
      let namespace: String = exchange.route?.origin?.namespace ?? ""
      guard header.namespaces.contains(namespace) || header.services.contains(exchange.snapshot.clusters[cluster].host) else {
        continue
      }
      exchange.head.headers.removeSpellings(of: header.name)
    }
    if !progress.cookies.isEmpty { handOn(progress.cookies, to: cluster, of: exchange, logins) }
  }

  /// Forwards login cookies to an upstream gateway that may enforce the login. A team's gateway gets only its own.
  private static func handOn(
    _ cookies: RequestCookies, to cluster: ClusterIndex, of exchange: Exchange, _ logins: GatewayLogins
  ) {
    var namespaces: Set<String> = []
    for endpoint in exchange.snapshot.clusters[cluster].endpoints {
      guard let workload = endpoint.workload, exchange.snapshot.workloads[workload].isGateway else { return }
      namespaces.insert(exchange.snapshot.workloads[workload].namespace)
    }
    guard namespaces.count == 1, let namespace = namespaces.first else { return }
    guard logins.teams.contains(namespace) else { return cookies.add(beginningWith: [""], to: &exchange.head) }
    let own: [String] = logins.all.filter { $0.namespace == namespace }.map { LoginCookies.name(of: $0.policy) }
    let others: [String] = logins.all.filter { $0.namespace != namespace }.map { LoginCookies.name(of: $0.policy) }
    // A team could name a policy so that its cookie names collide with those of another policy.
    cookies.add(beginningWith: Array(Set(own).subtracting(others)), to: &exchange.head)
  }
}
