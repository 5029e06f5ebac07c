import AdminProtocol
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
import Traffic

/// Sends a real request through each gateway of a Gateway, and names the step at which it fails.
struct GatewayProbe {
  private struct Failure: Error {
    let step: GatewayProbeResult.Step
    let reason: String
    let unallowedCaller: String?

    init(_ step: GatewayProbeResult.Step, _ reason: String, unallowedCaller: String? = nil) {
      self.step = step
      self.reason = reason
      self.unallowedCaller = unallowedCaller
    }
  }

  /// The timeout of one request. An application may be slow to serve its first request.
  private static let requestTime: Duration = .seconds(10)
  /// The time that a probe may take beyond its two requests, such as for finding the cause of a failure.
  private static let extraTime: Duration = .seconds(7)
  /// The timeout of a whole probe on another node: one request to the gateway, and one to its backend.
  static let time: Duration = requestTime * 2 + extraTime
  /// How much of a response body is read: enough for the gateway's own error messages.
  private static let bodyBytesMax: Int = 200

  let node: NodeServices

  func everywhere(_ request: GatewayProbeRequest) async -> GatewayProbeAnswer {
    let view: ClusterView = node.cluster.view
    let nodes: [NodeName] = Set(view.gateways.map(\.node)).filter {
      view.member($0)?.state.isLive == true && (request.node == nil || request.node == $0.string)
    }.sorted()
    let inspection = node.nodeInspection
    let (results, missing) = await inspection.gather(from: nodes) { name in
      name == node.name ? await here(request) : try await inspection.probe(request, on: name)
    }
    return GatewayProbeAnswer(results: nodes.compactMap { results[$0] }, missing: RequestSearch.list(missing))
  }

  /// Probes this node's gateway. Unless it responds with 2xx, the policies and the backend are checked to find the failing step.
  func here(_ request: GatewayProbeRequest) async -> GatewayProbeResult {
    var result = GatewayProbeResult(node: node.name.string)
    guard let serving = await node.snapshots.serving else { return result }
    do throws(Failure) {
      if let port = serving.unopened.first(where: { $0.gateways.contains(request.gateway) }) {
        let isHeld: Bool = serving.listeners.contains { $0.listener.name == port.address && $0.error?.code == EADDRINUSE }
        if isHeld { throw Failure(.heldPort, "another program holds \(port.address)") }
        throw Failure(.listener, "\(port.address) is not open: \(port.reason)")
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
      let way = try Way(to: url, at: listener, serving.snapshot)
      try way.checkGatewayPolicies()
      let status: Int? = try await askBackend(for: url, at: isListener)
      if status == 403 { try await way.checkTargetPolicies(with: node.requestExplainer) }
      // The direct call to the backend skips the route's path rewrite, so its status may differ.
      if let status, status >= 400 {
        let appliesToClients = status == response?.status || !way.rewritesPath
        if appliesToClients { result.status = status }
      }
      if let response, response.status >= 500 {
        throw Failure(
          .gateway,
          "the gateway answers \(response.status): \(String(decoding: response.body.prefix { $0 != 0x0A }, as: UTF8.self))")
      }
    } catch {
      result.failedStep = error.step
      result.reason = error.reason
      result.unallowedCaller = error.unallowedCaller
    }
    return result
  }

  /// Sends the probe request to the listener. Returns nil if this node cannot act as its client.
  private func ask(_ listener: GatewayListener, for url: HTTPURL) async throws(Failure) -> HTTPClient.Response? {
    if listener.isAtVIP {
      let holding = node.features.gatewayVIPs.holdings(in: node.cluster.view).first { $0.address == listener.bind }
      if let holding, holding.holder == nil || holding.problem != nil { throw Failure(.address, holding.text) }
      guard holding?.holder == node.name.string else { return nil }
    }
    guard case .https(let tls) = listener.role, tls.clientCertificate != .required, !listener.expectsProxyProtocol,
      let address = (listener.bind ?? node.settings.hosts.all.first).flatMap({ IPAddress($0) }),
      let local = try? HTTPURL(parsing: "https://\(url.host):\(listener.port)\(url.target)")
    else { return nil }
    var rules = HTTPClient.Rules(bodyBytesMax: Self.bodyBytesMax)
    rules.cutsBody = true
    // The certificate may come from a private CA that this host does not know.
    rules.trust = .nobody
    let client = HTTPClient(loop: node.loop) { _, answer in answer([address]) }
    // Imitate a browser, so that a login has to contact its provider.
    let request = HTTPClient.Request(local, headers: [HTTPField("accept", "text/html")])
    do throws(HTTPClientError) { return try await client.send(request, rules, within: Self.requestTime) } catch {
      throw Failure(.gateway, error.description)
    }
  }

  /// Calls the route's backend directly and returns its status; nil if the route has no backend.
  private func askBackend(for url: HTTPURL, at isListener: @escaping @Sendable (GatewayListener) -> Bool) async throws(Failure)
    -> Int?
  {
    let id: String = "expose-\(hexString(secureRandom(count: 8)))"
    switch await node.proxy.run(GatewayBackendCall(url, id: id, within: Self.requestTime, at: isListener)) {
    case .noBackend: return nil
    case .noRoute: throw Failure(.gateway, "no route serves \(url.target); see: mesh-node analyze")
    case .failure(let reason): throw Failure(.backend, reason)
    case .status(let status):
      guard status >= 500 else { return status }
      let cause: RequestCause? = RequestCause(of: await node.requestSearch.requestTree(of: id).0)
      throw Failure(.backend, cause.map { "\($0.sentence) \($0.next)" } ?? "it answers \(status)")
    }
  }

  /// The request's route according to `explain`. It checks the policies, since a 403 may come from the application or apply only
  /// to this client.
  private struct Way {
    private let request: ExplainRequest
    private let target: ExplainTarget
    private let routed: Explanation
    private let listener: GatewayListener
    private let snapshot: MeshSnapshot

    init(to url: HTTPURL, at listener: GatewayListener, _ snapshot: MeshSnapshot) throws(Failure) {
      request = ExplainRequest(
        from: nil, gatewayPort: listener.port, namespace: "default", method: "GET", url: url.description, headers: [])
      do { target = try ExplainTarget(request) } catch { throw Failure(.gateway, "\(error)") }
      routed = Explanation(target.head, isHTTPS: true, at: listener, snapshot, claims: nil)
      self.listener = listener
      self.snapshot = snapshot
    }

    var rewritesPath: Bool {
      let rewritten: RequestHead = routed.rewritten(target.head)
      return rewritten.headers.copy(rewritten.path) != target.head.headers.copy(target.head.path)
    }

    /// Throws if the gateway's policies deny the host and port to every client.
    func checkGatewayPolicies() throws(Failure) {
      // Only conditions on the host and the port are evaluated. All others are assumed to let the request pass.
      var access = AccessPolicies()
      access.requests = listener.access(for: target.head, isHTTPS: true).requests.known(
        but: { ![.host, .destinationPort].contains($0.attribute) }, isWide: true)
      let call = target.call(from: nil, to: "", port: listener.port)
      var explanation: Explanation = routed
      explanation.add([Explanation.Place("the gateway", access, TokenKeys(), call, at: 0)], isBeforeRoutes: true)
      guard let denial = explanation.access?.first, !denial.isAllowed else { return }
      throw Failure(.gateway, "the gateway refuses every client: \(denial.reason)")
    }

    /// Throws if the backend's policies deny the gateway's request.
    func checkTargetPolicies(with explainer: RequestExplainer) async throws(Failure) {
      let gateway: LocalWorkload = snapshot.localWorkloads[listener.localWorkload]
      let answer = await explainer.answer(request, target, routed, from: ExplainCaller(gateway), snapshot)
      guard let denial = answer.explanation.access?.first(where: { !$0.isAllowed }) else { return }
      let facts: WorkloadFacts = snapshot.workloads[gateway.workload]
      throw Failure(
        .backend, "\(denial.place) denies it: \(denial.reason)",
        unallowedCaller: denial.policy == nil ? "\(facts.namespace)/\(facts.serviceAccount)" : nil)
    }
  }
}
