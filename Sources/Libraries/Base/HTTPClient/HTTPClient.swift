import HTTPCodec
import Networking
import Primitives

/// The HTTP client for a node's own requests outside the mesh, such as health checks, SPIFFE bundles and JWKS.
///
/// An `https` server must use TLS 1.2 or later, and present a certificate for the URL's host from a trusted CA. Connections are
/// not pooled, because these requests are seconds or minutes apart.
public struct HTTPClient: Sendable {
  /// Finds the addresses of a name, in the order to try them; the answer may come on any thread, late or never.
  public typealias LookUp = @Sendable (_ name: String, _ answer: @escaping @Sendable ([IPAddress]) -> Void) -> Void

  private let loop: EventLoop
  private let proxies: ForwardProxies
  private let lookUp: LookUp

  public init(loop: EventLoop, proxies: ForwardProxies = ForwardProxies(), lookUp: @escaping LookUp) {
    self.loop = loop
    self.proxies = proxies
    self.lookUp = lookUp
  }

  /// The answer to a request, whatever its status.
  ///
  /// - Parameter limit: the total time for DNS, connecting, the handshake, redirects and the response.
  public func send(
    _ request: Request, _ rules: Rules = Rules(), within limit: Duration = ClientLimits.time
  ) async throws(HTTPClientError) -> Response {
    let deadline = EventLoop.monotonicNow() + limit
    var request = request
    for _ in 0...rules.redirectsMax {
      let response = try await exchange(request, rules, ClientDeadline(at: deadline, after: limit))
      guard rules.redirectsMax > 0, let next = try request.redirected(by: response) else { return response }
      request = next
    }
    throw HTTPClientError(request.url, "more than \(rules.redirectsMax) redirects")
  }

  /// Fetches a JSON document and returns its bytes. Throws unless the status is 200.
  public func document(
    at url: HTTPURL, _ rules: Rules = Rules(), within limit: Duration = ClientLimits.time
  ) async throws(HTTPClientError) -> [UInt8] {
    let request = Request(url, headers: [HTTPField("accept", "application/json")])
    let response = try await send(request, rules, within: limit)
    guard response.status == 200 else { throw HTTPClientError(url, "answered with \(response.status)") }
    return response.body
  }

  private func exchange(
    _ request: Request, _ rules: Rules, _ deadline: ClientDeadline
  ) async throws(HTTPClientError) -> Response {
    var context: TLSContext?
    if request.url.isSecure {
      do throws(TLSError) {
        // Create a new context each time, because it may contain the system's CAs, which can change.
        var options = TLSOptions()
        options.revocations = rules.revocations
        context = try .client(
          identity: nil, trust: rules.trust, protocols: [rules.version.name], minimum: .tls12, options: options)
      } catch { throw HTTPClientError(request.url, error.description) }
    }
    let outcome = ClientOutcome()
    // HTTP/2 without TLS has no way through a proxy.
    let proxy = request.url.isSecure || rules.version == .http11 ? proxies.proxy(for: request.url) : nil
    let call = LoopBound(try ClientCall(request, rules, context, through: proxy, deadline, outcome, on: loop), on: loop)
    let result = await withTaskCancellationHandler {
      await withCheckedContinuation { continuation in
        outcome.wait(with: continuation)
        loop.post { [lookUp] in call.value.start(lookUp) }
      }
    } onCancel: {
      // Fail the request here instead of on the event loop, which may have stopped.
      outcome.settle(.failure(HTTPClientError(request.url, "given up")))
      loop.post { call.value.release() }
    }
    return try result.get()
  }
}

/// The deadline of a request, and its original timeout.
struct ClientDeadline {
  let instant: Instant
  let limit: Duration

  init(at instant: Instant, after limit: Duration) {
    self.instant = instant
    self.limit = limit
  }
}
