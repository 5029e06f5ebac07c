import HTTPClient
import HTTPCodec
import Membership
import Networking
import Primitives

/// Asks one application whether it is healthy.
struct HealthProbe {
  private static let userAgent = HTTPField("user-agent", "mesh-node-health")

  /// Whether the application's last response used TLS.
  private var speaksTLS: Bool = false
  /// The stranger for which the last probe of a workload failed.
  private(set) var stranger: Stranger?

  /// Probes a workload. It fails without being asked while another user's program listens on one of its ports.
  mutating func probe(
    _ address: SocketAddress?, _ check: HealthCheck, of owners: ApplicationOwners, on loop: EventLoop
  ) async -> HealthVerdict {
    let survey = owners.survey()
    stranger = survey.stranger
    if let stranger { return .unhealthy("\(stranger)") }
    guard let address, survey.silent.contains(address) else { return await probe(address, check, on: loop) }
    // Anybody may begin to listen now. So a request is sent only after the port has answered and its owner has been checked.
    var opening = check
    if check.method.sendsRequest { opening.method = .tcp }
    if case .unhealthy(let error) = await probe(address, opening, on: loop) {
      return .unhealthy(check.method.sendsRequest ? "connect to \(address): \(error)" : error)
    }
    stranger = owners.survey(answering: address).stranger
    if let stranger { return .unhealthy("\(stranger)") }
    // If a packet rule leads the port to a container, nobody who listens there later is the application.
    if opening.method == .tcp { owners.stopAwaitingFirstOwners() }
    return check.method.sendsRequest ? await probe(address, check, on: loop) : .healthy
  }

  /// - Parameter address: nil for a workload without a port, which only a command can find unhealthy.
  mutating func probe(_ address: SocketAddress?, _ check: HealthCheck, on loop: EventLoop) async -> HealthVerdict {
    switch (check.method, address) {
    case (.command(let arguments), _): return await CommandProbe.probe(arguments, check, on: loop)
    case (_, nil): return .healthy
    case (.tcp, let address?): return await ConnectProbe.probe(address, within: check.timeout, on: loop)
    case (.listening, let address?): return await ListenerProbe.probe(address, check, on: loop)
    case (.http(let path), let address?):
      return await ask(address, path, within: check.timeout, on: loop, verdict: HTTPHealth.verdict) { url in
        (HTTPClient.Request(url, headers: [Self.userAgent]), HTTPHealth.rules)
      }
    case (.grpc(let service), let address?):
      return await ask(address, GRPCHealth.path, within: check.timeout, on: loop, verdict: GRPCHealth.verdict) { url in
        var request = GRPCHealth.request(url, service: service)
        request.headers.append(Self.userAgent)
        return (request, GRPCHealth.rules)
      }
    }
  }

  /// Probes with or without TLS, as last time. If the port does not understand that, it tries the other.
  private mutating func ask(
    _ address: SocketAddress, _ path: String, within limit: Duration, on loop: EventLoop,
    verdict: (HTTPClient.Response) -> HealthVerdict, request: (HTTPURL) -> (HTTPClient.Request, HTTPClient.Rules)
  ) async -> HealthVerdict {
    let deadline = ContinuousClock.now + limit
    var first: HealthVerdict?
    for isSecure in [speaksTLS, !speaksTLS] where ContinuousClock.now < deadline {
      let scheme = isSecure ? "https" : "http"
      let slash = path.hasPrefix("/") ? "" : "/"
      let url: HTTPURL
      do throws(NameError) {
        url = try HTTPURL(parsing: "\(scheme)://\(address)\(slash)\(HTTPURL.escaped(path))")
      } catch { return .unhealthy("cannot be asked: \(error)") }
      var (question, rules) = request(url)
      // As in Kubernetes, the certificate is not verified, since it rarely names an IP address.
      rules.trust = .nobody
      do throws(HTTPClientError) {
        let client = HTTPClient(loop: loop) { _, answer in answer([]) }
        let response = try await client.send(question, rules, within: first == nil ? limit : deadline - .now)
        // nginx, Apache and Go answer plaintext at a TLS port with 400.
        if isSecure || response.status != 400 {
          speaksTLS = isSecure
          return verdict(response)
        }
        first = first ?? verdict(response)
      } catch { first = first ?? .unhealthy(error.reason) }
    }
    return first ?? .unhealthy("no answer within \(limit)")
  }
}

/// What one probe found.
package enum HealthVerdict: Hashable, Sendable {
  case healthy
  case unhealthy(String)
}

/// 2xx and 3xx are healthy, whatever the page says (Kubernetes, `httpGet` probes).
enum HTTPHealth {
  /// A long body is cut instead of refused, since only the status decides.
  static let rules = {
    var rules = HTTPClient.Rules(bodyBytesMax: 10 * 1024)
    rules.cutsBody = true
    return rules
  }()

  static func verdict(_ response: HTTPClient.Response) -> HealthVerdict {
    (200..<400).contains(response.status) ? .healthy : .unhealthy("answered with \(response.status)")
  }
}
