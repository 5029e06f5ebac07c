import HTTPCodec
import Networking
import Primitives
import SnapshotModel
import Traffic

/// The response of one request at a listener with BackendTrafficPolicies.
///
/// A page replaces a response next to the client. So retries, outlier detection, plug-ins, metrics and logs see the original one.
final class GatewayResponse: TimerHandler {
  private unowned let exchange: Exchange
  /// An index into the snapshot's gateways.
  private let gateway: Int
  private let host: [UInt8]
  /// The original request, kept if an internal redirect may need it.
  private let request: RequestHead?
  /// If this request fetches the error page for an earlier one, the status to give a successful response.
  private let redirectStatus: UInt16?
  /// Whether the response is a local reply from the upstream node rather than from its application.
  var isAnsweredByMesh = false
  /// Whether the response body has been replaced by an error page.
  private(set) var isReplaced = false
  private var refuser: Refuser?
  private var redirect: (request: RequestHead, status: UInt16)?
  private var timer = TimerToken.none

  init?(of exchange: Exchange) {
    guard exchange.isGateway, let gateway = exchange.caller.gateway(in: exchange.state),
      let table = exchange.snapshot.gateways[gateway].responses
    else { return nil }
    self.exchange = exchange
    self.gateway = gateway
    host = exchange.head.headers.copy(exchange.head.host)
    request = table.hasRedirects ? exchange.head : nil
    redirectStatus = exchange.caller.redirectStatus.take()
  }

  private var policy: ResponsePolicy? {
    exchange.snapshot.gateways[gateway].responsePolicy(on: exchange.routing.plan.route, host: host, after: refuser)
  }

  /// Records who refused the request. Call it before the refusal is sent.
  ///
  /// - Parameter point: nil where it is not known.
  func note(_ refusal: Admission.Refusal, at point: EnforcementPoint.Kind?) {
    switch point {
    case .gateway, .outbound, nil: refuser = refusal.refuser
    // These access controls belong to the route or its destination, not to the gateway.
    case .route, .workload, .egress: break
    }
  }

  var compressors: [Compressor] { policy?.compressors ?? [] }

  private func rule(for response: ResponseHead, isLocal: Bool) -> ResponseOverride? {
    // Never replace a gRPC response, whose client expects a status rather than an error page.
    guard redirectStatus == nil, !exchange.isGRPC,
      exchange.head.headers.text(.contentType)?.hasPrefix("application/grpc") != true
    else { return nil }
    return policy?.overrides?.first { $0.matches(response, isLocal: isLocal) }
  }

  // MARK: Pages

  /// Changes the head of a response that is about to be sent. Returns the filter that replaces its body, if any.
  func replace(_ response: inout ResponseHead) -> PageFilter? {
    if let redirectStatus, (200..<300).contains(response.status), response.status != 204 {
      response.rewrite(status: Int(redirectStatus))
      return nil
    }
    let isFromUpstream = exchange.info.details == "via_upstream"
    guard let rule = rule(for: response, isLocal: !isFromUpstream || isAnsweredByMesh), case .page(let page) = rule.action
    else { return nil }
    let values = ExchangeValues(exchange: exchange, response: response.headers, readers: .client)
    let headers: HeaderOperations = page.headers.filled(in: exchange, response: response.headers)
    // The page's escaping depends on the final content type, and the head on the page's length. So make a draft
    // of the head first.
    var draft: ResponseHead = response
    page.announce(length: 1, in: &draft)
    headers.apply(to: &draft.headers)
    let text: [UInt8] = page.text(with: values, sentAs: String(decoding: draft.headers.joined(.contentType), as: UTF8.self))
    page.announce(length: text.count, in: &response)
    headers.apply(to: &response.headers)
    exchange.worker.policyCounts.responses.count(rule)
    isReplaced = true
    // Let a body that arrived with its head finish, which keeps the connection reusable. Do not wait for any other.
    if isFromUpstream { timer = exchange.worker.loop.schedule(after: .zero, self) }
    return PageFilter(text)
  }

  // MARK: Redirects

  /// Returns true if an internal redirect replaces the response, which the exchange must then discard.
  func redirects(_ response: ResponseHead, isLocal: Bool) -> Bool {
    if redirect != nil { return true }
    guard var next = request, !next.wantsUpgrade, exchange.client?.requestIsComplete == true,
      let rule = rule(for: response, isLocal: isLocal || isAnsweredByMesh),
      case .redirect(let name, let port, let path, let status) = rule.action
    else { return false }
    // The client's port is kept only if the redirect keeps its host.
    let keptPort = name == nil ? next.port : nil
    let authority = (name.map { Array($0.utf8) } ?? host) + ((port ?? keptPort).map { Array(":\($0)".utf8) } ?? [])
    var target = path.map { Array($0.utf8) } ?? next.headers.copy(next.path)
    if let query = next.query, !target.contains(UInt8(ascii: "?")) { target += [UInt8(ascii: "?")] + next.headers.copy(query) }
    let options = exchange.state.requestOptions(at: exchange.caller.port, by: exchange.manager)
    guard
      next.rewrite(method: Array((next.method == .head ? "HEAD" : "GET").utf8), target: target, authority: authority, options)
    else { return false }
    next.reframe(length: 0)
    for name in Self.ofOriginalResource { next.headers.remove(name) }
    redirect = (next, status)
    exchange.worker.policyCounts.responses.count(rule)
    // Defer the redirect, because the code that produced the response is still using the exchange.
    timer = exchange.worker.loop.schedule(after: .zero, self)
    return true
  }

  private static let ofOriginalResource = [
    "content-length", "content-type", "content-encoding", "expect", "range", "if-range", "if-match", "if-none-match",
    "if-modified-since", "if-unmodified-since",
  ].compactMap { HeaderName($0) }

  /// Drops the replaced response's upstream. Then it starts the redirected request, or else ends the response,
  /// which sends the page.
  func timerFired(_ token: TimerToken) {
    let exchange = exchange
    let client = exchange.client
    timer = .none
    exchange.dropUpstream()
    if let redirect {
      // The new request passes login and policies like any other, and has a log line of its own.
      exchange.finish()
      exchange.head = redirect.request
      exchange.caller.redirectStatus = redirect.status
      exchange.begin(at: exchange.now)
      exchange.caller.redirectStatus = nil
      exchange.pumpRequestBody()
    } else {
      exchange.endResponse(trailers: nil)
    }
    client?.flush()
  }

  func end() { exchange.worker.loop.cancel(timer) }
}

/// Sends a page in the place of a response's body.
final class PageFilter: BuiltinFilter {
  private let text: [UInt8]

  init(_ text: [UInt8]) { self.text = text }

  func encode(_ body: inout [UInt8]) { body = [] }

  func endResponse(trailers: inout HeaderBlock?) -> [UInt8] {
    trailers = nil
    return text
  }
}
