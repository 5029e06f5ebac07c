import HTTPCodec
import Networking
import SnapshotModel
import Traffic

// A matched route's changes of a request, and its own responses.
extension Exchange {
  var chosenDestination: WeightedDestination? {
    guard case .forward(_, let index) = routing.plan.outcome, case .forward(let destinations)? = route?.action,
      destinations.indices.contains(index)
    else { return nil }
    return destinations[index]
  }

  /// Rewrites and header operations, once, before the first try.
  func applyRequestChanges() {
    guard routing.facts.changesRequest, let route, case .forward(_, let index) = routing.plan.outcome else { return }
    if let path = PathRewriting.path(of: head, route, match: routing.plan.route?.match) {
      original.target = head.target
      let original = head.headers.copy(head.target)
      let query = head.query.map { head.headers.copy($0) }
      if head.setTarget(path: path, query: query) { head.headers.set(Names.originalPath, original) }
    }
    if let authority = route.authority(destination: index) {
      tellHost(before: authority)
      original.authority = head.authority
      head.setAuthority(authority)
    }
    if !route.requestHeaders.isEmpty || chosenDestination?.requestHeaders.isEmpty == false { keepForGateway() }
    if !route.requestHeaders.isEmpty { changeRequest(by: route.requestHeaders) }
    if let operations = chosenDestination?.requestHeaders, !operations.isEmpty { changeRequest(by: operations) }
    applyPatchesToRequest()
  }

  private func changeRequest(by written: HeaderOperations) {
    let operations = written.filled(in: self)
    written.removeReplacedFields(from: &head.headers, inAllSpellings: isGateway)
    operations.apply(to: &head.headers)
    for name in operations.remove { routing.omitted.insert(named: name) }
  }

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
    if let route { applyChanges(of: route, to: &headers) }
    apply(original.additions?.clientRoute, toResponse: &headers)
    if original.additions != nil { addAuthorizersFields(to: &headers) }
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
      let context = RequestContext(port: caller.port.address.port ?? 80, isHTTPS: caller.isTLS)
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
