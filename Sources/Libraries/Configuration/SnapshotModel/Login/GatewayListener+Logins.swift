import Primitives

extension GatewayListener {
  /// Logins are chosen by the route, so they are the same for all Gateways that share the listener.
  public mutating func use(_ logins: GatewayLogins) {
    access.logins = logins
    for index in accessByGateway.indices { accessByGateway[index].logins = logins }
  }

  /// `accessByGateway` without the copies of `access.logins`, whose comparison would grow with the square of the Gateways.
  var accessWithoutLogins: [AccessPolicies] {
    var all = accessByGateway
    for index in all.indices { all[index].logins = nil }
    return all
  }
}

extension RouteTable {
  /// Makes routes respond with 500, for a proxy that cannot enforce their login.
  ///
  /// - Parameter isClosed: gets a route and the domain of its virtual host.
  public mutating func close(because reason: String, where isClosed: @escaping @Sendable (Route, String) -> Bool) {
    let refusal: RouteAction = .directResponse(status: 500, body: Array("\(reason)\n".utf8))
    for port in ports.indices {
      for (index, host) in ports[port].virtualHosts.enumerated() {
        var closed: VirtualHost = host
        closed.content = Lazy {
          HostRoutes(
            host.routes.map { route in
              guard isClosed(route, host.domains.first ?? "*") else { return route }
              return Route(name: route.name, origin: route.origin, matches: route.matches, action: refusal)
            })
        }
        ports[port].virtualHosts.replace(at: index, with: closed)
      }
    }
  }
}
