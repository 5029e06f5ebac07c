import HTTPCodec
import Networking
import Primitives
import SnapshotModel
import Telemetry
import Traffic

// The life of a request, in order: identify, normalise, route, pick, enter the workload where it is one of this node, connect or
// reuse, send. Its answer comes back in Exchange+Response.swift.
extension Exchange {
  /// The head is parsed and canonical; from here on every decision reads those same bytes.
  func begin(at firstByte: Instant) {
    reset(at: firstByte)
    phase = .deciding
    worker.counters.requests += 1
    guard worker.overload.level < .overloaded else { return reply(.overloaded) }
    guard identify() else { return }
    if head.method == .connect { return ConnectRequest(exchange: self).open() }
    if let managers = state.managers, !ManagedRequest.begin(self, by: managers) { return }
    if head.authority.isEmpty, !head.setAuthority(impliedAuthority ?? []) {
      return reply(ProxyReply(MessageError(.missingHost)))
    }
    let certificateField = isGateway ? GatewayCertificateField(exchange: self).sent : nil
    guard normalise() else { return reply(ProxyReply(ForwardingLoop.reply)) }
    let ownID = addRequestID()
    if isGateway { GatewayCertificateField(exchange: self).forward(sent: certificateField) }
    if state.traces { tracing.beginTrace(ownID: ownID) }
    decide()
  }

  // MARK: Identify

  /// Finds the source from the connection, never from the request's own fields.
  private func identify() -> Bool {
    if callsGRPC { grpc = GRPCCall() }
    if caller.port.isMeshInbound {
      if caller.peer?.isForeign == true { return identifyForeign() }
      if head.method == .connect, let peer = caller.peer, peer.serverName.isEmpty {
        peers.source = meshSource(of: peer)
        return true
      }
      guard let peer = caller.peer, let target = lend(&state, to: peer.target) else {
        if let peer = caller.peer, let port = state.inboundTargets.udp[peer.serverName] {
          ConnectUDP.accept(self, to: port, from: meshSource(of: peer))
        } else {
          reply(.notProcessed)
        }
        return false
      }
      peers.inbound = state.hasSharedServices ? state.target(target, for: head) : target
      peers.destination = snapshot.localWorkloads[target.localWorkload].workload
      peers.source = meshSource(of: peer)
    } else {
      let local = caller.port.localWorkload
      guard snapshot.localWorkloads.indices.contains(local) else {
        if caller.port.isCapturedInbound, identifyCapturedInbound() { return true }
        reply(ProxyReply(LocalReply(status: 503, body: "", flags: .noClusterFound, details: "workload_not_registered")))
        return false
      }
      peers.sourceLocal = local
      peers.source = snapshot.localWorkloads[local].workload
      if caller.port.isOwn { return identifyOwn(local) }
    }
    return true
  }

  /// A caller of another trust domain is not believed which service it calls, nor which certificates came before its own.
  private func identifyForeign() -> Bool {
    head.headers.remove(.meshService)
    head.headers.remove(.forwardedClientCert)
    peers.inbound = caller.peer?.target(in: state)
    peers.destination = peers.inbound.map { snapshot.localWorkloads[$0.localWorkload].workload }
    if let refusal = ForeignAdmission.refusal(of: caller, in: state) {
      reply(ProxyReply(refusal.reply))
      return false
    }
    if peers.inbound == nil { reply(.notProcessed) }
    return peers.inbound != nil
  }

  /// False when the workload has gone since the connection was accepted.
  private func identifyCapturedInbound() -> Bool {
    guard let target = state.capturedTarget(of: caller) else { return false }
    peers.inbound = target
    peers.destination = snapshot.localWorkloads[target.localWorkload].workload
    return true
  }

  /// At a port that a Sidecar opens: egress of the workload, or ingress from any client.
  private func identifyOwn(_ local: Int) -> Bool {
    guard let listener = ownListener else {
      reply(.notProcessed)
      return false
    }
    guard case .inbound = listener.role else { return true }
    peers.sourceLocal = nil
    peers.source = nil
    peers.inbound = state.ownTarget(of: listener, localWorkload: local)
    peers.destination = snapshot.localWorkloads[local].workload
    return true
  }

  /// The peer's workload: its own word for which one it is, believed only as far as its certificate allows.
  private func meshSource(of peer: MeshPeer) -> WorkloadIndex? {
    if caller.isInner { return caller.sourceKey.flatMap { snapshot.workloads.index(ofKey: $0) } }
    guard let value = lend(&head.headers, to: { $0.value(.meshSource) }) else { return nil }
    let generation = state.generation
    if let known = lend(&head.headers, to: { caller.cache.source(named: value, in: $0.bytes, of: generation) }) { return known }
    guard let index = snapshot.workloads.index(ofKey: head.headers.copy(value)),
      snapshot.workloads[index].principal == peer.identity.description || isRenamed(snapshot.workloads[index], peer)
    else {
      return nil
    }
    caller.cache.lastSource = (state.generation, head.headers.copy(value), index)
    return index
  }

  /// A connection keeps the certificate that it began with, also after the cluster has taken another trust domain.
  private func isRenamed(_ workload: WorkloadFacts, _ peer: MeshPeer) -> Bool {
    workload.site == nil && peer.identity.path == ["ns", workload.namespace, "sa", workload.serviceAccount]
      && caller.tls?.peerChain.first.flatMap(NodeMark.init(of:)) != nil
  }

  var callsGRPC: Bool {
    guard let value = head.headers.value(.contentType) else { return false }
    let bytes = head.headers.bytes
    let type = bytes.span.extracting(value)
    let name = Names.grpc
    return Bytes.hasPrefix(type, name.span)
      && (type.count == name.count || type[name.count] == ASCII.plus || type[name.count] == ASCII.semicolon)
  }

  // MARK: Normalise

  /// Takes away what the client may not say, then adds what the mesh says. Hop-by-hop fields go first, so that a client's
  /// `Connection` field cannot take ours away (RFC 9112). False for a request that goes round in a loop.
  private func normalise() -> Bool {
    head.headers.removeHopByHop(keepingUpgrade: head.wantsUpgrade)
    if head.wantsUpgrade { head.headers.add(Names.connection, Names.upgradeValue) }
    if head.wantsUpgrade, caller.isHTTP2 { WebSocket.completeRequest(&head, random: &worker.random) }
    if headerCase.isKept || peers.inbound?.isLegacyHTTP == true { original.spellings = headerCase.spellingsOfCaller }
    head.headers.remove(tracing.keepsOperation ? Names.neverFromNodes : Names.neverFromClients)
    if isGateway {
      head.headers.removeAll { _, name in Bytes.hasPrefix(lowercase: name, Names.envoyPrefix) }
      if !manager.keepsRequestID { head.headers.remove(.requestID) }
      if !keepsClientCertificateField { head.headers.remove(.forwardedClientCert) }
      if state.hasExposedHosts, !ForwardedHeaders(exchange: self).replace() { return false }
      guard appendForwardedFor() else { return false }
      tellExternalAddress()
      tellPort()
      if !trustsForwardedProtocol { head.headers.set(caller.isTLS ? Names.forwardedHTTPS : Names.forwardedHTTP) }
      // The client's own scheme says nothing about its connection.
      if (head.scheme.count == 5) != caller.isTLS { head.setScheme(secure: caller.isTLS) }
    } else if peers.inbound == nil || caller.peer == nil {
      head.headers.remove(.forwardedClientCert)
    }
    if !hasField(.forwardedProto) { head.headers.add(Names.forwardedHTTP) }
    return true
  }

  @inline(__always) private func hasField(_ name: KnownHeader) -> Bool { lend(&head.headers) { $0.contains(name) } }

  /// Nil where the request has an id already, or is to have none.
  private func addRequestID() -> RequestID? {
    guard !hasField(.requestID), !manager.defaults.headers.leavesOutRequestID else { return nil }
    let id = RequestID(using: &worker.random)
    head.headers.generate(Names.requestID, atMost: RequestID.byteCount) { id.write(to: &$0) }
    return id
  }

  private func appendForwardedFor() -> Bool {
    guard !manager.skipsForwardedFor, let own = caller.forwardedFor else { return true }
    guard head.headers.contains(.forwardedFor) else {
      head.headers.add(own)
      return true
    }
    let said = head.headers.joined(.forwardedFor)
    if said.isEmpty { head.headers.set(own) } else { head.headers.set(Names.forwardedFor, said + Array(", ".utf8) + own.value) }
    return !ForwardingLoop.isEvident(in: said, from: own.value)
  }

  // MARK: Route

  private func decide() {
    if !isGateway, head.headers.mayContain(anyOf: Names.overrides) {
      routing.overrides = RequestOverrides.take(from: &head.headers, of: caller)
    }
    if peers.inbound != nil {
      return selectBuiltinFilters() ? beginAttempt() : ()
    }
    let selected = state.filters == nil ? nil : selectClientFilters()
    if isGateway {
      if let answer = state.challenges?.reply(to: head, at: caller.port, in: snapshot) { return reply(answer) }
      guard let gateway = caller.gateway(in: state) else { return reply(.noRoute) }
      if !caller.server.isEmpty, caller.isMisdirected(head, gateway, in: state) { return reply(ProxyReply.misdirected) }
      let policies = GatewayRouting.begin(self, at: gateway, isRouted: selected != nil)
      guard admit(atGateway: gateway, by: policies, filters: selected) else { return }
    } else {
      guard let table = routeTable else { return reply(.noRoute) }
      if let selected {
        guard admit(byFiltersOfClient: selected) else { return }
      } else {
        route(in: table)
      }
    }
    follow()
  }

  /// - Parameter isFinal: nothing else can be meant by the request's host.
  func follow(isFinal: Bool = false) {
    switch routing.plan.outcome {
    case .forward(let drawn, _):
      let cluster = routing.facts.hasSession ? session.join(drawn) : drawn
      if routing.facts.isGuarded, !admitByRoute() { return }
      routing.cluster = cluster
      routing.clusterState = worker.clusterState(cluster, of: state)
      guard selectBuiltinFilters() else { return }
      guard let delay = routing.plan.fault.delay else { return afterDelay() }
      info.flags.insert(.delayInjected)
      pause(delay, then: .fault)
    case .passthrough(let cluster):
      if !isFinal, goesBehindForwardedPort() { return follow(isFinal: true) }
      if !isFinal, EntryRequest(exchange: self).follow() { return }
      if refusesUnexportedService() { return }
      routing.cluster = cluster
      if routing.facts.changesRequest { applyPatchesToRequest() }
      beginAttempt()
    case .noCluster(_, let isGatewayAPI): reply(.noCluster(isGatewayAPI: isGatewayAPI))
    // The workload has left the mesh. The client's next connection to that address finds the program, or a closed port.
    case .notFound where caller.callsWorkload: reply(ProxyReply(.noHealthyUpstream, closes: true))
    case .notFound, .blackHole:
      if !isFinal, goesBehindForwardedPort() { return follow(isFinal: true) }
      if !isFinal, routing.plan.outcome == .blackHole, EntryRequest(exchange: self).follow() { return }
      if routing.plan.outcome == .blackHole, refusesUnexportedService() { return }
      reply(routing.plan.outcome == .blackHole ? .blackHole : .noRoute)
    case .redirect where routing.facts.isGuarded && !admitByRoute(): return
    case .redirect, .redirectToHTTPS, .directResponse, .preflight: replyByRoute()
    }
  }

  /// The injected delay, if any, is over; then the injected abort.
  func afterDelay() {
    if let abort = routing.plan.fault.abort { return reply(.faultAbort(abort)) }
    limitTime()
    applyRequestChanges()
    if routing.areMirrorsDue, body.hasEnded { sendMirrors(body.replay) }
    beginAttempt()
  }

  // MARK: Pick

  /// Chooses where this try goes and gets a connection there.
  func beginAttempt() {
    if let managed, !managed.mayBeginAttempt() { return }
    phase = .connecting
    attempt.isReady = false
    attempt.began = now
    if let trace { tracing.beginAttemptSpan(of: trace) }
    retries.attempts += 1
    if let inbound = peers.inbound { return enter(inbound) ? connectToApplication() : () }
    guard let cluster = routing.cluster, snapshot.clusters.indices.contains(cluster) else {
      return reply(.noCluster(isGatewayAPI: false))
    }
    if state !== worker.state, let held = routing.clusterState {
      routing.clusterState = worker.clusterState(cluster, of: state) ?? held
    }
    // Single fields are read throughout: copying a cluster would count references to all of its parts.
    if snapshot.clusters[cluster].discovery == .originalDestination {
      armPerTryTimer()
      return connectOriginal(snapshot.clusters[cluster])
    }
    guard let clusterState = routing.clusterState else { return reply(.noCluster(isGatewayAPI: false)) }
    guard let chosen = pickEndpoint(cluster, clusterState) else {
      return waitForEndpoint { retries.attempts -= 1 } ? () : reply(.noHealthyUpstream)
    }
    guard countAttempt(clusterState, snapshot.clusters[cluster].connectionPool) else { return reply(.overflow) }
    attempt.endpoint = chosen
    peers.destination = chosen.workload
    retries.tried.append(chosen.key)
    guard enter(chosen, of: cluster) else { return }
    armPerTryTimer()
    connect(to: chosen, in: cluster)
  }

  /// With `maxConnections` open, a request waits for one of this worker's to be free; with `http1MaxPendingRequests` waiting
  /// too, it is answered 503 UO.
  func waitForConnection(_ policy: ConnectionPoolPolicy?) {
    retries.forgetAttempt()
    uncount(wakingOthers: false)
    worker.loop.cancel(timers.perTry)
    timers.perTry = .none
    var policy = policy ?? ConnectionPoolPolicy()
    var load = routing.clusterState?.load
    if let limits = inboundAdmission?.limits {
      // Every call that the application has answered frees a connection to it, whatever way it came.
      load = limits.load
      policy.maxPendingRequests = [policy.maxPendingRequests, limits.pool.maxPendingRequests].compactMap { $0 }.min()
    }
    guard let load, worker.connectionQueues.queue(of: load).add(self, policy) else { return reply(.overflow) }
  }

  private func pickEndpoint(_ cluster: ClusterIndex, _ clusterState: ClusterState) -> Endpoint? {
    var request = PickRequest(hash: clusterState.balancer.isSticky ? stickyHash(cluster) : nil)
    let token = routing.facts.hasSession ? session.token : nil
    request.preferred = token?.endpoint
    filters?.overrideUpstream(&request, in: cluster)
    // The request has waited for the application of a workload that has admitted it, and must not be admitted twice.
    if attempt.isWoken, inboundAdmission?.limits != nil { request.preferred = attempt.endpoint?.key }
    if retries.attempts > 1 {
      let policy = routeRetry
      if policy?.avoidPreviousHosts ?? true { request.tried = retries.tried }
      request.prefersRemote = policy?.remoteLocalities ?? false
    }
    if caller.pinnedEndpoint != nil {
      guard caller.followReplacement(in: snapshot.clusters[cluster], of: snapshot, from: peers.sourceLocal, isRequest: true)
      else { return nil }
      if caller.pinnedEndpoint != nil { request = PickRequest(pinnedBy: caller) }
    }
    guard case .endpoint(let ticket) = clusterState.balancer.pick(request, now: now, random: &worker.random) else { return nil }
    if caller.pinnedEndpoint != nil, !caller.accepts(ticket, of: snapshot.clusters[cluster]) { return nil }
    if routing.facts.hasSession { session.keep(token, at: ticket.key) }
    let endpoint = lend(&state) { worker.clusterManager.endpoint(of: ticket, in: cluster, of: $0.snapshot) }
    attempt.ticket = consume ticket
    guard let endpoint else { return nil }
    return endpoint.isForOtherPorts ? atCalledPort(endpoint) : endpoint
  }

  @inline(never) private func atCalledPort(_ endpoint: Endpoint) -> Endpoint? {
    endpoint.at(routeContext.port, isTunnel: false)
  }

  private func stickyHash(_ cluster: ClusterIndex) -> UInt64? {
    guard case .consistentHash(let key, _) = snapshot.clusters[cluster].loadBalancer.algorithm else { return nil }
    let sticky = HashPolicy(
      head, key, sourceAddress: (trustedClient ?? caller.address.ip)?.bytes ?? [], random: &worker.random)
    if case .newCookie(_, let cookie) = sticky { routing.stickyField = cookie }
    return sticky.hash
  }

  /// False when the circuit breaker is open.
  func countAttempt(_ clusterState: ClusterState, _ policy: ConnectionPoolPolicy) -> Bool {
    guard clusterState.load.beginRequest(policy) else { return false }
    attempt.isCounted = true
    if policy.retryBudget != nil { clusterState.load.note(policy.retryBudget, at: now) }
    if retries.count > 0 {
      attempt.isRetryCounted = true
      clusterState.load.beginRetry()
    }
    lend(ifSet: &attempt.ticket) { clusterState.balancer.started($0) }
    return true
  }
}
