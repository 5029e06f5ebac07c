import AdminProtocol
import Cluster
import HTTPCodec
import Inspection
import Membership
import MeshActors
import MeshObjects
import Primitives
import Proxy
import SnapshotModel
import Traffic
import TrialControl

/// Answers `explain`: the route, endpoints and policies that a request would meet.
struct RequestExplainer {
  let node: NodeServices
  private var limits: RateLimitExplainer { node.rateLimitExplainer }

  /// Explains the request on a node that runs its sender, since only such a node has the sender's routes. This node is
  /// preferred, then a live one.
  func explain(_ request: ExplainRequest) async throws -> ExplainAnswer {
    let senders = try await node.snapshots.servedSnapshot(on: node.name).workloads.ofThisSite.filter { facts in
      facts.namespace == request.namespace && (facts.name == request.from || facts.app == request.from)
    }.map(\.node).sorted()
    guard !senders.contains(node.name), let first = senders.first else { return try await explainHere(request) }
    let live = senders.first { node.cluster.view.member($0)?.state.isLive == true }
    return try await node.nodeInspection.explain(request, on: live ?? first)
  }

  /// Explains the request from this node's snapshot: as it enters a gateway if it names a gateway port, and else as it leaves a
  /// local workload.
  func explainHere(_ request: ExplainRequest) async throws -> ExplainAnswer {
    let snapshot = try await node.snapshots.servedSnapshot(on: node.name)
    let underscores = request.gatewayPort == nil ? .allow : snapshot.settings.proxy.underscores
    let options = RequestParser.Options(paths: snapshot.settings.pathNormalization, underscores: underscores)
    var target = try ExplainTarget(request, options: options) { ServicePorts(of: $0, in: request.namespace, snapshot) }
    guard request.caller == nil || request.gatewayPort == nil else {
      throw AdminFailure.invalid("clients of a gateway have no identity of the mesh: ask without a caller")
    }
    if target.isOpaque { return try await node.connectionExplainer.explain(request, target, snapshot) }
    if let port = request.gatewayPort { return try await explainAtGateway(request, target, port: port, snapshot) }
    let caller = try await ExplainCaller(request, snapshot, on: node.settings, principals: node.callerPrincipals)
    var explanation: Explanation = try await node.outboundExplainer(from: caller.sender, in: snapshot).route(request, &target)
    if request.caller != nil { explanation.add(caller: caller.words(snapshot)) }
    return await answer(request, target, explanation, from: caller, snapshot)
  }

  /// Explains a request that enters the mesh at a gateway port of this node.
  private func explainAtGateway(_ request: ExplainRequest, _ asked: ExplainTarget, port: UInt16, _ snapshot: MeshSnapshot)
    async throws -> ExplainAnswer
  {
    let listener: GatewayListener = try await gateway(port, at: request.gatewayAddress, for: asked, snapshot)
    let caller = ExplainCaller(snapshot.localWorkloads[listener.localWorkload])
    var target: ExplainTarget = asked
    // The head rules may rewrite the head, and may answer the request before it is routed.
    let earlyReply = listener.applyHeadRules(to: &target.head, in: snapshot)
    let explanation: Explanation
    var responsePolicies: [ResponsePolicy] = []
    if let earlyReply {
      explanation = Explanation(asked.head, answeredWith: earlyReply, at: listener)
    } else {
      let routed = await admitAndRoute(&target, at: listener, port: port, snapshot)
      explanation = routed.explanation
      responsePolicies = routed.responsePolicies
    }
    var result: ExplainAnswer = await answer(request, target, explanation, from: caller, snapshot)
    await addState(of: listener, to: &result)
    if !responsePolicies.isEmpty {
      result.notes += ResponsePolicyReport(await node.snapshots.serving).notes(about: responsePolicies)
    }
    return result
  }

  /// Takes the request through the gateway's access policies, routes, login and rate limits. `target` gets the head as it is
  /// after JWT verification.
  ///
  /// - Returns: the explanation so far, and the BackendTrafficPolicies that bear on the response.
  private func admitAndRoute(_ target: inout ExplainTarget, at gateway: GatewayListener, port: UInt16, _ snapshot: MeshSnapshot)
    async -> (explanation: Explanation, responsePolicies: [ResponsePolicy])
  {
    let isHTTPS: Bool = target.isHTTPS
    let access: AccessPolicies = gateway.access(for: target.head, isHTTPS: isHTTPS)
    let entrance = await policyPoint("the gateway", access, target.call(from: nil, to: "", port: port))
    let (verifiedHead, claims) = entrance.admitted
    target.head = verifiedHead ?? target.head
    var explanation = Explanation(target.head, isHTTPS: isHTTPS, at: gateway, snapshot, claims: claims)
    explanation.add([entrance.forOwnResponse(at: gateway, isHTTPS: isHTTPS)], isBeforeRoutes: true)
    let responsePolicies: [ResponsePolicy] = explanation.add(responsePoliciesFor: target.head, isHTTPS: isHTTPS, at: gateway)
    let goesOnAfterLogin: Bool = explanation.addLogin(for: target.head, at: gateway, isHTTPS: isHTTPS, claims)
    if goesOnAfterLogin {
      let isPatched = snapshot.localWorkloads[gateway.localWorkload].patches != nil
      explanation.addPathVariants(of: target.head, at: gateway, isHTTPS: isHTTPS, isPatched: isPatched, claims)
    }
    if access.requests.testsClientAddress {
      explanation.verdict.sentence +=
        "; that depends on the client's address, and holds for one in none of the policies' ranges"
    }
    explanation.add(limits.rateLimits(at: gateway, for: target.head, by: explanation, snapshot))
    return (explanation, responsePolicies)
  }

  /// Adds which node holds the listener's address and, if its port is not open, why.
  func addState(of listener: GatewayListener, to answer: inout ExplainAnswer) async {
    if listener.isAtVIP {
      answer.movingAddress =
        node.features.gatewayVIPs.holdings(in: node.cluster.view).first { $0.address == listener.bind }?.text
    }
    for conflict in await node.snapshots.gatewayConflicts(at: listener.port) where !answer.notes.contains(conflict) {
      answer.notes.append(conflict)
    }
    for status in await node.snapshots.serving?.listeners ?? [] where status.listener.gatewayPlace == listener.place {
      if let error = status.error { answer.notes.append("\(status.listener.name) is not open on \(node.name): \(error)") }
    }
  }

  /// Completes the explanation of the route with the policies of the receivers, and makes the answer from it.
  func answer(
    _ request: ExplainRequest, _ target: ExplainTarget, _ routed: Explanation, from caller: ExplainCaller,
    _ snapshot: MeshSnapshot
  ) async -> ExplainAnswer {
    var explanation = routed
    var caller = caller
    caller.isForeign = await node.snapshots.trustedDomains?.isForeign(caller.identity.trustDomain) == true
    if caller.isForeign { addArrivalFromOtherSite(of: request, target, from: caller, to: &explanation, snapshot) }
    if request.gatewayPort == nil { addHintAtWrongPort(of: request, target, to: &explanation, snapshot) }
    await addReceivers(of: target, from: caller, to: &explanation, snapshot)
    return await answerWithNotes(request, target, explanation, from: caller)
  }

  /// A caller of another site has done its own routing, so its request arrives directly at the service's cluster.
  private func addArrivalFromOtherSite(
    of request: ExplainRequest, _ target: ExplainTarget, from caller: ExplainCaller, to explanation: inout Explanation,
    _ snapshot: MeshSnapshot
  ) {
    guard let cluster = node.siteExplainer.cluster(of: target, in: request.namespace, snapshot) else { return }
    explanation.arrive(at: cluster, snapshot)
    explanation.add(caller: "\(caller.identity)")
  }

  /// If no route matches because the service lacks the requested port, names the ports that it has.
  private func addHintAtWrongPort(
    of request: ExplainRequest, _ target: ExplainTarget, to explanation: inout Explanation, _ snapshot: MeshSnapshot
  ) {
    if [.passthrough, .blackHole, .notFound].contains(explanation.verdict.kind),
      let ports = ServicePorts(of: target.host, in: request.namespace, snapshot), !ports.contains(target.port)
    {
      explanation.verdict.sentence += "; \(ports.words), not \(target.port)"
    }
  }

  /// Adds the path, the policies and the rate limits at the receivers that the request may reach.
  private func addReceivers(
    of target: ExplainTarget, from caller: ExplainCaller, to explanation: inout Explanation, _ snapshot: MeshSnapshot
  ) async {
    let receivers = ExplainReceiver.all(of: explanation, target, isRoutedHere: !caller.isForeign, snapshot)
    let delivery = explanation.delivery(of: target.head, by: PathNormalization(snapshot.settings.pathNormalization))
    if !target.isOpaque, explanation.clusters.flatMap(\.endpointsInUse).contains(where: { $0.workload != nil }) {
      explanation.add(pathAtWorkloadOf: delivery)
    }
    let points = await policyPoints(at: receivers, of: target, delivery, from: caller, snapshot)
    let mayLeaveSite = explanation.clusters.flatMap(\.endpointsInUse).contains { $0.site != nil }
    explanation.add(points.map(\.point), mayGoElsewhere: mayLeaveSite || points.count < receivers.count)
    if !target.isOpaque { explanation.add(points.flatMap(\.limits)) }
  }

  /// Adds what is not part of the request's way: other sites, a change on trial, and notes about the host.
  private func answerWithNotes(
    _ request: ExplainRequest, _ target: ExplainTarget, _ explanation: Explanation, from caller: ExplainCaller
  ) async -> ExplainAnswer {
    let host = explanation.virtualHost.map { String($0.prefix { $0 != ":" }) }
    let trial = await node.trialNotes.note()
    let sites: [String] = node.siteExplainer.ways(of: explanation, from: caller.identity)
    var notes: [String] = await node.snapshots.notes(about: host)
    if request.gatewayPort != nil { notes += node.certificateReports.notes(about: target.host) }
    let identity: String? = request.caller == nil ? nil : "\(caller.identity)"
    return ExplainAnswer(
      text: explanation.text + sites.map { "other site    \($0)\n" }.joined() + (trial.map { "trial         \($0)\n" } ?? ""),
      explanation: explanation, notes: notes, caller: identity, sites: sites.isEmpty ? nil : sites)
  }

  /// A point at which access policies judge the request: a gateway, a workload, or the way out of the mesh.
  private func policyPoint(
    _ name: String, _ access: AccessPolicies, _ call: InboundCall<RequestHead>, _ borrowed: PeerKeySets = PeerKeySets()
  ) async -> Explanation.Place {
    let keys = await borrowed.keys(for: access.tokens, besides: node.snapshots)
    return Explanation.Place(name, access, keys, call, at: UInt64(max(0, node.clock.seconds)))
  }

  /// The policies and rate limits that the request meets at each receiver. A server outside the mesh is left out unless
  /// policies apply to it.
  private func policyPoints(
    at receivers: [ExplainReceiver], of target: ExplainTarget, _ delivery: Explanation.Delivery, from caller: ExplainCaller,
    _ snapshot: MeshSnapshot
  ) async -> [(point: Explanation.Place, limits: [Explanation.RateLimitView])] {
    var points: [(point: Explanation.Place, limits: [Explanation.RateLimitView])] = []
    var borrowed = PeerKeySets()
    var askedNodes = Set<String>()
    for receiver in receivers {
      var delivered = target
      delivered.head = receiver.workload == nil ? delivery.sent : delivery.read
      for operations in receiver.changes { operations.apply(to: &delivered.head.headers) }
      let call = delivered.call(from: caller, to: receiver.address, port: receiver.port)
      if let (workload, node) = receiver.workload {
        let access = await self.node.snapshots.access(toWorkload: "\(workload)@\(node)", as: receiver.service)
        // This node may lack key sets that the receiver's token rules need. Ask the receiver's node for them, once per node.
        let lacking = borrowed.lacking(for: access.tokens, self.node.features.keyServers)
        if !lacking.isEmpty, askedNodes.insert(node).inserted,
          let keys = try? await self.node.nodeInspection.keySets(lacking, on: NodeName(node))
        {
          borrowed.add(keys)
        }
        var found: Explanation.Place = await policyPoint(workload, access, call, borrowed)
        found.declared = receiver.declared
        found.foreignRefusal = await self.node.siteExplainer.refusal(
          of: caller, at: "\(workload)@\(node)", port: receiver.port, access)
        points.append((found, await limits.rateLimits(of: workload, on: node, call, snapshot)))
      } else if let service = receiver.service, let access = receiver.leaving(snapshot) {
        points.append((await policyPoint(snapshot.services[service].host, access, call), []))
      }
    }
    return points
  }

  /// The gateway server that gets the request. If the port has several, it is the one whose certificate serves the host.
  private func gateway(_ port: UInt16, at address: String?, for target: ExplainTarget, _ snapshot: MeshSnapshot) async throws
    -> GatewayListener
  {
    let all = snapshot.gateways(on: port, at: address, hosts: node.settings.hosts.all)
    func failure(_ message: String) async -> AdminFailure {
      let orders: [String] = target.isHTTPS ? node.certificateReports.notes(about: target.host) : []
      return await node.snapshots.gatewayFailure(message, at: port, notes: orders)
    }
    guard !all.isEmpty else {
      let open = Set(snapshot.gateways.map(\.place.name)).sorted().joined(separator: ", ")
      let portAndAddress: String = "\(port)" + (address.map { " at \($0)" } ?? "")
      throw await failure(
        "node \(node.name) opens no gateway port \(portAndAddress)\(open.isEmpty ? "" : "; it opens \(open)"); try --node")
    }
    let fitting = all.filter { $0.role.isTLS == target.isHTTPS }
    guard !fitting.isEmpty else {
      let (speaks, scheme) = target.isHTTPS ? ("plain text", "http") : ("TLS", "https")
      throw AdminFailure.invalid("gateway port \(port) speaks \(speaks): ask for \(scheme)://\(target.host)")
    }
    guard target.isHTTPS else { return fitting[0] }
    let host = Array(target.host.utf8)
    let named = fitting.flatMap { server in server.serverNames.filter { $0.admits(host) }.map { (server, $0) } }
    guard let chosen = named.min(by: { ServerNamePattern.isMoreSpecific($0.1, $1.1) })?.0 else {
      let names = fitting.flatMap(\.serverNames).map(\.text).joined(separator: ", ")
      throw await failure("no server of gateway port \(port) answers for \(target.host): they answer for \(names)")
    }
    if case .https(let tls) = chosen.role {
      for case .missing(let reason) in tls.sources {
        throw await failure("TLS handshakes on gateway port \(port) for \(target.host) fail: \(reason)")
      }
    }
    guard case .https = chosen.role else {
      throw AdminFailure.invalid(
        "gateway port \(port) takes \(target.host) as an opaque connection: the mesh reads no request in it")
    }
    return chosen
  }
}

extension MeshSnapshot {
  /// The servers of one gateway on a port. Without an address, the gateway at the node's own comes first.
  func gateways(on port: UInt16, at address: String?, hosts: [String], isUDP: Bool = false) -> [GatewayListener] {
    let all = gateways.filter { $0.port == port && $0.role.isUDP == isUDP }
    if let address { return all.filter { $0.bind.map { $0 == address } ?? hosts.contains(address) } }
    let chosen = all.first { $0.bind == nil } ?? all.first
    return all.filter { $0.localWorkload == chosen?.localWorkload }
  }
}
