import HTTPCodec
import Networking
import SnapshotModel
import Traffic

// The headers that the route and the mesh add to a response, and the responses of the route itself.
extension Exchange {
  /// Whether the route or its patches take `x-request-id` out of responses.
  var hidesRequestID: Bool {
    guard routing.facts.changesResponse else { return false }
    let name = Names.requestID.bytes
    return route?.responseHeaders.remove.contains(name) == true
      || chosenDestination?.responseHeaders.remove.contains(name) == true
      || [original.additions?.workloadRoute, original.additions?.clientRoute].contains {
        $0?.responseHeaders.contains { $0.action == .remove && $0.field.name == name } == true
      }
  }

  /// Header operations on a response, route first.
  func applyResponseChanges(_ headers: inout HeaderBlock) {
    guard routing.facts.changesResponse else { return }
    apply(original.additions?.workloadRoute, toResponse: &headers)
    // The workload's side comes first, as it does when the response arrives from another node.
    if let additions = original.additions { add(additions.atWorkload, to: &headers) }
    if let route { applyChanges(of: route, to: &headers) }
    apply(original.additions?.clientRoute, toResponse: &headers)
    if let additions = original.additions { add(additions.atGateway, to: &headers) }
  }

  private func applyChanges(of route: Route, to headers: inout HeaderBlock) {
    if !route.responseHeaders.isEmpty { route.responseHeaders.filled(in: self, response: headers).apply(to: &headers) }
    if let operations = chosenDestination?.responseHeaders, !operations.isEmpty {
      operations.filled(in: self, response: headers).apply(to: &headers)
    }
    guard routing.plan.isOriginAllowed, let cors = route.cors else { return }
    for field in CORS.responseHeaders(head, cors) {
      headers.removeHeader(named: field.name)
      headers.addHeader(named: field.name, value: field.value)
    }
  }

  /// Redirects, fixed answers and CORS preflights.
  func replyByRoute() {
    switch routing.plan.outcome {
    case .redirectToHTTPS:
      var location: [UInt8] = []
      PathRewriting.appendHTTPSLocation(of: head, to: &location)
      redirect(status: 301, to: location)
    case .redirect:
      guard let route, case .redirect(let redirect) = route.action else { return reply(.noRoute) }
      var location: [UInt8] = []
      let port = isGateway ? caller.port.address.port ?? 80 : routeContext.port
      let context = RequestContext(port: port, isHTTPS: isHTTPS)
      PathRewriting.appendLocation(
        of: head, context, route, redirect, match: routing.plan.route?.match, to: &location)
      self.redirect(status: redirect.status, to: location)
    case .directResponse:
      guard let route, case .directResponse(let status, let body) = route.action else { return reply(.noRoute) }
      var answer = ProxyReply(LocalReply(status: status, body: "", flags: [], details: "direct_response"))
      answer.body = body
      reply(answer)
    case .preflight(let isOriginAllowed):
      var answer = ProxyReply(LocalReply(status: 200, body: "", flags: [], details: "cors_preflight"))
      answer.takesRouteChanges = false
      if isOriginAllowed, let cors = route?.cors {
        for field in CORS.preflightHeaders(head, cors) {
          if let name = HeaderName(bytes: field.name) { answer.fields.append((name, field.value)) }
        }
      }
      reply(answer)
    default: reply(.noRoute)
    }
  }

  private func redirect(status: UInt16, to location: [UInt8]) {
    var answer = ProxyReply(LocalReply(status: status, body: "", flags: [], details: "direct_response"))
    answer.fields.append((Names.location, location))
    reply(answer)
  }

  func apply(_ patches: ServedRoute?, toResponse headers: inout HeaderBlock) {
    guard let mutations = patches?.responseHeaders, !mutations.isEmpty else { return }
    let values = ExchangeValues(exchange: self, response: headers)
    headers.apply(mutations, values)
  }

  private func add(_ authorizersFields: [CheckResponse.Field], to headers: inout HeaderBlock) {
    for field in authorizersFields { field.apply(to: &headers) }
  }

  /// Adds the id by which `mesh-node explain` finds a failed request.
  func tellRequestID(_ response: inout HeaderBlock) {
    guard !response.contains(.requestID), let id = head.headers.value(.requestID) else { return }
    response.add(Names.requestID, head.headers.copy(id))
  }

  /// Sets `server`, or leaves the application's.
  func nameServer(_ headers: inout HeaderBlock) {
    if manager.defaults.headers.keepsServer { return }
    if let name = manager.defaults.headers.server {
      headers.set(Names.server, Array(name.utf8))
    } else if peers.inbound != nil || isGateway {
      headers.set(Names.serverIstioEnvoy)
    } else {
      headers.set(Names.serverEnvoy)
    }
  }
}

extension HeaderBlock: HeaderFields {
  public mutating func removeHeader(named name: [UInt8]) {
    guard let name = HeaderName(bytes: name), !name.known.isFraming else { return }
    remove(name)
  }

  public mutating func addHeader(named name: [UInt8], value: [UInt8]) {
    guard let name = HeaderName(bytes: name), !name.known.isFraming else { return }
    add(name, value)
  }
}
