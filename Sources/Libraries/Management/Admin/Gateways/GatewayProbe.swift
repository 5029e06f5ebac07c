import Cluster
import Glibc
import HTTPClient
import HTTPCodec
import Inspection
import Membership
import MeshActors
import MeshObjects
import Networking
import Primitives
import Proxy
import SnapshotModel

public struct GatewayProbeRequest: Codable, Sendable {
  /// `namespace/name` of a Gateway.
  public let gateway: String
  /// The `https` URL to request; nil only looks at the Gateway's ports.
  public let url: String?

  public init(gateway: String, url: String?) {
    self.gateway = gateway
    self.url = url
  }
}

/// What the gateways of one node do with the request.
public struct GatewayProbeResult: Codable, Sendable {
  public enum Step: String, Codable, Sendable {
    /// Another program holds a port.
    case heldPort
    case listener, address, gateway, backend
  }

  public let node: String
  /// Whether the node has a listener for the URL.
  public var serves: Bool = false
  /// Nil where the request has passed.
  public var failedStep: Step?
  public var reason: String?
}

public struct GatewayProbeAnswer: Codable, Sendable {
  public var results: [GatewayProbeResult] = []
  public var missing: [MissingNode] = []
}

/// Sends a real request through each gateway of a Gateway, and names the step at which it fails.
struct GatewayProbe {
  private struct Failure: Error {
    let step: GatewayProbeResult.Step
    let reason: String

    init(_ step: GatewayProbeResult.Step, _ reason: String) {
      self.step = step
      self.reason = reason
    }
  }

  /// Of one request. An application may be slow at its first.
  private static let requestTime: Duration = .seconds(10)
  static let time: Duration = requestTime * 2 + .seconds(7)
  /// Enough for the gateway's own errors.
  private static let bodyBytesMax: Int = 200

  let node: NodeServices

  func everywhere(_ request: GatewayProbeRequest) async -> GatewayProbeAnswer {
    let view: ClusterView = node.cluster.view
    let nodes: [NodeName] = Set(view.gateways.map(\.node)).filter { view.member($0)?.state.isLive == true }.sorted()
    let inspection = NodeInspection(node: node)
    let (results, missing) = await inspection.gather(from: nodes) { try await inspection.probe(request, on: $0) }
    return GatewayProbeAnswer(results: nodes.compactMap { results[$0] }, missing: RequestSearch.list(missing))
  }

  func here(_ request: GatewayProbeRequest) async -> GatewayProbeResult {
    var result = GatewayProbeResult(node: node.name.string)
    guard let serving = await node.snapshots.serving else { return result }
    do throws(Failure) {
      if let port = serving.unopened.first(where: { $0.gateways.contains(request.gateway) }) {
        let isHeld: Bool = serving.listeners.contains { $0.listener.name == port.address && $0.error?.code == EADDRINUSE }
        throw Failure(
          isHeld ? .heldPort : .listener,
          isHeld ? "another program holds \(port.address)" : "\(port.address) is not open: \(port.reason)")
      }
      guard let url = request.url.flatMap({ try? HTTPURL(parsing: $0, onlySecure: true) }) else { return result }
      let isListener: @Sendable (GatewayListener) -> Bool = { listener in
        listener.role.isHTTPS && listener.gateways.contains(request.gateway)
          && listener.serverNames.contains { $0.admits(Array(url.host.utf8)) }
      }
      let listeners: [GatewayListener] = serving.snapshot.gateways.filter(isListener)
      guard let listener = listeners.first(where: { $0.port == url.port }) ?? listeners.first else { return result }
      result.serves = true
      let response: HTTPClient.Response? = try await ask(listener, for: url)
      if let response, response.status / 100 == 2 { return result }
      try await askBackend(for: url, at: isListener)
      if let response, response.status >= 500 {
        throw Failure(
          .gateway,
          "the gateway answers \(response.status): \(String(decoding: response.body.prefix { $0 != 0x0A }, as: UTF8.self))")
      }
    } catch {
      result.failedStep = error.step
      result.reason = error.reason
    }
    return result
  }

  /// Nil where this node cannot be the listener's client.
  private func ask(_ listener: GatewayListener, for url: HTTPURL) async throws(Failure) -> HTTPClient.Response? {
    if listener.isAtMovingAddress {
      let holding = node.features.movingAddresses.holdings(in: node.cluster.view).first { $0.address == listener.bind }
      if let holding, holding.holder == nil || holding.problem != nil { throw Failure(.address, holding.text) }
      guard holding?.holder == node.name.string else { return nil }
    }
    guard case .https(let tls) = listener.role, tls.clientCertificate != .required, !listener.expectsProxyProtocol,
      let address = (listener.bind ?? node.settings.hosts.all.first).flatMap({ IPAddress($0) }),
      let local = try? HTTPURL(parsing: "https://\(url.host):\(listener.port)\(url.target)")
    else { return nil }
    var rules = HTTPClient.Rules(bodyBytesMax: Self.bodyBytesMax)
    // The authority may be a private one, which this host does not know.
    rules.cutsBody = true
    rules.trust = .nobody
    let client = HTTPClient(loop: node.loop) { _, answer in answer([address]) }
    // As a browser, so that a login has to reach its provider.
    let request = HTTPClient.Request(local, headers: [HTTPField("accept", "text/html")])
    do throws(HTTPClientError) { return try await client.send(request, rules, within: Self.requestTime) } catch {
      throw Failure(.gateway, error.description)
    }
  }

  private func askBackend(for url: HTTPURL, at isListener: @escaping @Sendable (GatewayListener) -> Bool) async throws(Failure)
  {
    let id: String = "expose-\(hexString(secureRandom(count: 8)))"
    switch await node.proxy.run(GatewayBackendCall(url, id: id, within: Self.requestTime, at: isListener)) {
    case .noBackend: return
    case .noRoute: throw Failure(.gateway, "no route serves \(url.target); see: mesh-node analyze")
    case .failure(let reason): throw Failure(.backend, reason)
    case .status(let status):
      guard status >= 500 || status == 403 else { return }
      let cause: RequestCause? = RequestCause(of: await RequestSearch(node: node).story(of: id).0)
      // An application may forbid its first page.
      if status == 403, cause?.kind != .denied { return }
      throw Failure(.backend, cause.map { "\($0.sentence) \($0.next)" } ?? "it answers \(status)")
    }
  }
}
