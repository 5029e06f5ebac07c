import Glibc
import HTTPClient
import HTTPCodec
import Membership
import Networking
import Primitives

/// Asks one application whether it is healthy.
enum HealthProbe {
  /// - Parameter address: the address of the port that the workload's check names, or else of its first port.
  static func probe(_ workload: WorkloadRegistration, at address: SocketAddress?, on loop: EventLoop) async -> HealthVerdict {
    let check = workload.healthCheck
    let verdict = await probe(address, check, on: loop)
    guard verdict != .healthy, check.triesAllPorts else { return verdict }
    for other in workload.otherPorts.compactMap({ SocketAddress(endpoint: workload.address, port: $0.port) })
    where await probe(other, check, on: loop) == .healthy {
      return .healthy
    }
    return verdict
  }

  /// - Parameter address: nil for a workload without a port, which only a command can find unhealthy.
  static func probe(_ address: SocketAddress?, _ check: HealthCheck, on loop: EventLoop) async -> HealthVerdict {
    switch (check.method, address) {
    case (.command(let arguments), _): return await CommandProbe.probe(arguments, check, on: loop)
    case (_, nil): return .healthy
    case (.tcp, let address?): return await ConnectProbe.probe(address, within: check.timeout, on: loop)
    case (.listening, let address?): return findListener(at: address)
    case (.http(let path), let address?):
      return await ask(address, path, within: check.timeout, on: loop, verdict: HTTPHealth.verdict) { url in
        (HTTPClient.Request(url, headers: [userAgent]), HTTPHealth.rules)
      }
    case (.grpc(let service), let address?):
      return await ask(address, GRPCHealth.path, within: check.timeout, on: loop, verdict: GRPCHealth.verdict) { url in
        var request = GRPCHealth.request(url, service: service)
        request.headers.append(userAgent)
        return (request, GRPCHealth.rules)
      }
    }
  }

  /// Detects a listener by binding: with SO_REUSEADDR only a listener makes `bind` fail, and binding disturbs nobody.
  private static func findListener(at address: SocketAddress) -> HealthVerdict {
    do throws(SystemError) { try Listener.checkAvailable(address) } catch {
      return error.code == EADDRINUSE ? .healthy : .unhealthy(error.description)
    }
    return .unhealthy("nothing listens on \(address)")
  }

  private static let userAgent = HTTPField("user-agent", "mesh-node-health")

  private static func ask(
    _ address: SocketAddress, _ path: String, within limit: Duration, on loop: EventLoop,
    verdict: (HTTPClient.Response) -> HealthVerdict, request: (HTTPURL) -> (HTTPClient.Request, HTTPClient.Rules)
  ) async -> HealthVerdict {
    let url: HTTPURL
    do throws(NameError) {
      url = try HTTPURL(parsing: "http://\(address)\(path.hasPrefix("/") ? "" : "/")\(HTTPURL.escaped(path))")
    } catch { return .unhealthy("cannot be asked: \(error)") }
    let (question, rules) = request(url)
    let client = HTTPClient(loop: loop) { _, answer in answer([]) }
    do throws(HTTPClientError) { return verdict(try await client.send(question, rules, within: limit)) } catch {
      return .unhealthy(error.reason)
    }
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
