import HTTP2
import HTTPCodec
import Networking
import Primitives
import SnapshotModel
import Telemetry
import Traffic

/// One HTTP request, from its parsed head to its access log entry. A client's connection or stream owns one exchange, and
/// reuses it for successive requests.
///
/// Only this file can change a request's destination and phase. The file's sections are in the order in which a request passes
/// them. Features in other files read the exchange and return decisions. As in Envoy, they may also edit `head`, and record
/// what happened in `info`.
final class Exchange: UpstreamObserver, TimerHandler {
  let worker: Worker
  let caller: DownstreamConnectionInfo
  /// The client's side, which clears this reference when it ends, to break the retain cycle.
  var client: (any Downstream)?
  private(set) var phase = RequestPhase()
  /// Counts the requests served, so that a callback for an earlier request is not applied to a later one.
  private(set) var serial: UInt64 = 0
  /// The state this request began with; it keeps it to its end.
  private(set) var state: ServingState
  /// The parser fills this in before the request begins.
  var head = RequestHead()

  private(set) var peers = Peers()
  private(set) var routing = Routing()
  private(set) var attempt = Attempt()
  private(set) var lease = EndpointLease()
  var queuePosition = ConnectionQueue.Position()
  private(set) var retries = RetryState()
  private(set) var body = RequestBody()
  private(set) var timers = Timers()
  /// Nil where the request is no gRPC.
  private(set) var grpc: GRPCCall?
  private(set) var original = OriginalFields()
  var info = StreamInfo()

  /// The admission at a local workload. It lasts for one attempt, or for the whole of an inbound request.
  var inboundAdmission: InboundAdmission?
  /// Made when a request first meets an admission step, and kept for further requests of the same state.
  var pipeline: AdmissionPipeline?
  /// The extension filters of the current request; nil unless plug-ins, scripts or external processors apply.
  private(set) var filters: ExchangeFilters?
  /// The settings of the listener.
  private(set) var manager: ConnectionManager
  /// The state for patched listeners; nil unless the current request passes a listener that an EnvoyFilter patches.
  private(set) var managed: ManagedRequest?
  /// The trace of a sampled request, kept until the request is recorded.
  private(set) var trace: RequestTrace?

  /// The client's HTTP/2 stream as an end of a relay, after a CONNECT or a 101.
  private(set) var tunnel: TunnelEnd?
  private(set) var upgraded: UpgradedConnection?

  // Re-entrancy flags of `pumpRequestBody`. They are not per request, as the next one may begin before it returns.
  private var isPumping = false
  private var mustPumpAgain = false

  init(for caller: DownstreamConnectionInfo, worker: Worker) {
    self.worker = worker
    self.caller = caller
    state = worker.state
    manager = worker.state.manager(of: caller)
  }

  /// Makes ready for another request; storage is kept.
  func reset(at began: Instant) {
    phase.begin()
    serial &+= 1
    if state !== worker.state { use(worker.state) }
    lend(&pipeline) { $0?.reset() }
    peers = Peers()
    routing = Routing()
    attempt = Attempt()
    lease.reset()
    retries = RetryState()
    body = RequestBody(reusing: &body.replay)
    timers = Timers()
    grpc = nil
    original = OriginalFields()
    info = StreamInfo(began: began)
    guard state.isLogging || state.asksForPast else { return }
    info.startMilliseconds = wallClockMilliseconds()
    info.notes = worker.state.asksForPast ? LogNotes() : nil
  }

  func adoptIfIdle(_ new: ServingState) {
    guard phase.isIdle else { return reauthorize(in: new) }
    use(new)
    routing = Routing()
    attempt = Attempt()
    lease.reset()
  }

  private func use(_ new: ServingState) {
    state = new
    pipeline = nil
    manager = new.manager(of: caller)
  }

  var tracing: RequestTracing { RequestTracing(exchange: self) }
  private var pastRequests: PastRequestRecorder { PastRequestRecorder(exchange: self) }
  var session: StatefulSession { StatefulSession(exchange: self) }
  var headerCase: HeaderCase { HeaderCase(exchange: self) }

  var isGRPC: Bool { grpc != nil }
  var now: Instant { worker.loop.now }
  var snapshot: MeshSnapshot { state.snapshot }

  var isGateway: Bool { caller.port.isGateway }

  // MARK: Begin

  /// The head is parsed and canonical; from here on every decision reads those same bytes.
  func begin(at firstByte: Instant) {
    reset(at: firstByte)
    worker.counters.requests += 1
    guard identify() else { return }
    if head.method == .connect { return ConnectRequest(exchange: self).open() }
    if let managers = state.managers, !applyManager(from: managers) { return }
    if head.authority.isEmpty, !head.setAuthority(impliedAuthority ?? []) {
      return reply(ProxyReply(MessageError(.missingHost)))
    }
    let certificateField = isGateway ? GatewayCertificateField(exchange: self).sent : nil
    guard normalise() else { return reply(ProxyReply(ForwardingLoop.reply)) }
    let ownID = head.complete(wantsID: !manager.defaults.headers.leavesOutRequestID, random: &worker.random)
    if isGateway { GatewayCertificateField(exchange: self).forward(sent: certificateField) }
    if state.traces, let sampled = tracing.beginTrace(ownID: ownID) { trace = sampled }
    decide()
  }

  // MARK: Identify

  /// Identifies the caller from the connection, never from request headers.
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
        if caller.port.isCapturedInbound, let target = state.capturedTarget(of: caller) {
          peers.inbound = target
          peers.source = caller.peer.flatMap(meshSource)
          peers.destination = snapshot.localWorkloads[target.localWorkload].workload
          return true
        }
        reply(ProxyReply(LocalReply(status: 503, body: "", flags: .noClusterFound, details: "workload_not_registered")))
        return false
      }
      peers.sourceLocal = local
      peers.source = snapshot.localWorkloads[local].workload
      if caller.port.isOwn { return identifyOwn(local) }
    }
    return true
  }

  /// A caller from another trust domain is not trusted to name the called service or to forward earlier certificates.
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

  /// Identifies the caller on a Sidecar listener: the workload itself for egress, or any client for ingress.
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

  /// The workload that the peer claims to be, trusted only as far as its certificate allows.
  private func meshSource(of peer: MeshPeer) -> WorkloadIndex? {
    if caller.isInner { return caller.sourceKey.flatMap { snapshot.workloads.index(ofKey: $0) } }
    guard let value = lend(&head.headers, to: { $0.value(.meshSource) }) else { return nil }
    let generation = state.generation
    if let known = lend(&head.headers, to: { caller.cache.source(named: value, in: $0.bytes, of: generation) }) { return known }
    let key: [UInt8] = head.headers.copy(value)
    if peer.claimedNode == nil { peer.claimedNode = WorkloadFacts.place(inKey: key) }
    guard let index = snapshot.workloads.index(ofKey: key),
      snapshot.workloads[index].principal == peer.identity.description || isRenamed(snapshot.workloads[index], peer)
    else {
      return nil
    }
    caller.cache.lastSource = (state.generation, key, index)
    return index
  }

  /// Whether the peer is this workload under the cluster's former trust domain, as open connections keep their certificate.
  private func isRenamed(_ workload: WorkloadFacts, _ peer: MeshPeer) -> Bool {
    workload.site == nil && peer.identity.path == ["ns", workload.namespace, "sa", workload.serviceAccount]
      && caller.tls?.peerChain.first.flatMap(NodeMark.init(of:)) != nil
  }

  private var callsGRPC: Bool {
    guard let value = head.headers.value(.contentType) else { return false }
    let bytes = head.headers.bytes
    let type = bytes.span.extracting(value)
    let name = Names.grpc
    return Bytes.hasPrefix(type, name.span)
      && (type.count == name.count || type[name.count] == ASCII.plus || type[name.count] == ASCII.semicolon)
  }

  // MARK: Normalise

  /// Strips the headers that clients may not set, and adds a gateway's. Returns false for a forwarding loop.
  private func normalise() -> Bool {
    head.removeHopByHop()
    if head.wantsUpgrade, caller.isHTTP2 { WebSocket.completeRequest(&head, random: &worker.random) }
    if headerCase.isKept || peers.inbound?.isLegacyHTTP == true { original.spellings = headerCase.spellingsOfCaller }
    if head.headers.mayContain(anyOf: Names.neverFromClients) { removeFieldsOfMesh() }
    if isGateway {
      guard writeGatewayHeaders() else { return false }
    } else if peers.inbound == nil || caller.peer == nil || caller.port.isCapturedInbound {
      head.headers.remove(.forwardedClientCert)
    }
    return true
  }

  private func removeFieldsOfMesh() {
    head.headers.remove(Names.neverFromNodes)
    if !tracing.keepsOperation { head.headers.remove(.decoratorOperation) }
    if lend(&head.headers, to: { $0.contains(.originalPath) }), !isFromNodeOfSite { head.headers.remove(.originalPath) }
  }

  /// Whether the peer is a node of this site. Only such nodes name the calling workload, so a known source implies one.
  private var isFromNodeOfSite: Bool { peers.inbound != nil && peers.source != nil && caller.peer != nil && !caller.isInner }

  // MARK: Route

  /// Routes the request and runs the admission of its gateway or calling workload. An inbound request already has its
  /// destination, and goes straight to its attempt.
  private func decide() {
    if !isGateway, head.headers.mayContain(anyOf: Names.overrides) {
      routing.overrides = RequestOverrides.take(from: &head.headers, of: caller, isWorkload: peers.sourceLocal != nil)
    }
    if peers.inbound != nil {
      if selectBuiltinFilters() { beginAttempt() }
      return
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

  /// Carries out the routing plan: forwards the request, or answers it locally.
  ///
  /// - Parameter isFinal: true if the host is not to be tried as a forwarded port or a ServiceEntry any more.
  func follow(isFinal: Bool = false) {
    switch routing.plan.outcome {
    case .forward(let drawn, _):
      let cluster = routing.facts.hasSession ? routeToSession() ?? drawn : drawn
      if routing.facts.isGuarded, !admitByRoute() { return }
      routing.cluster = cluster
      lease.bind(to: cluster, of: state, on: worker)
      guard selectBuiltinFilters() else { return }
      guard let delay = routing.plan.fault.delay else { return afterDelay() }
      info.flags.insert(.delayInjected)
      pause(delay, then: .fault)
    case .passthrough(let cluster):
      if !isFinal, goesBehindForwardedPort() { return follow(isFinal: true) }
      if !isFinal, followServiceEntry() { return }
      if refusesUnexportedService() { return }
      routing.cluster = cluster
      if routing.facts.changesRequest { applyPatchesToRequest() }
      beginAttempt()
    case .noCluster(_, let isGatewayAPI): reply(.noCluster(isGatewayAPI: isGatewayAPI))
    // The workload has left the mesh. The client's next connection reaches the program directly, or is refused.
    case .notFound where caller.callsWorkload: reply(ProxyReply(.noHealthyUpstream, closes: true))
    case .notFound, .blackHole:
      if !isFinal, goesBehindForwardedPort() { return follow(isFinal: true) }
      if !isFinal, routing.plan.outcome == .blackHole, followServiceEntry() { return }
      if routing.plan.outcome == .blackHole, refusesUnexportedService() { return }
      reply(routing.plan.outcome == .blackHole ? .blackHole : .noRoute)
    case .redirect where routing.facts.isGuarded && !admitByRoute(): return
    case .redirect, .redirectToHTTPS, .directResponse, .preflight: replyByRoute()
    }
  }

  /// Continues after any fault injection delay, starting with the injected abort.
  private func afterDelay() {
    if let abort = routing.plan.fault.abort { return reply(.faultAbort(abort)) }
    limitTime()
    applyRequestChanges()
    beginAttempt()
  }

  func route(at gateway: Int, claims: VerifiedClaims?) {
    let gateways = snapshot.gateways
    let isHTTPS = head.isHTTPS
    routing.plan = lend(&head) {
      Router.route($0, in: gateways, at: gateway, isHTTPS: isHTTPS, claims, random: &worker.random, facts: &routing.facts)
    }
  }

  @inline(__always) func route(in table: RouteTable) {
    if caller.callsWorkload { return routeToWorkload() }
    let context = routeContext
    routing.plan = lend(&head) { Router.route($0, context, in: table, random: &worker.random, facts: &routing.facts) }
  }

  private func routeToWorkload() {
    routing.facts = .none
    routing.plan = RoutePlan(route: nil, outcome: .notFound)
    guard let local = peers.sourceLocal, let destination = caller.destination,
      let cluster = state.ownCluster(of: destination.host, port: destination.port, seenBy: local)
    else { return }
    routing.plan.outcome = .forward(cluster: cluster, destination: 0)
  }

  func routeAgain() {
    if isGateway {
      if let gateway = caller.gateway(in: state) { route(at: gateway, claims: pipeline?.gateway.claims) }
    } else if let table = routeTable {
      route(in: table)
    }
    guard let additions = original.additions else { return }
    routing.facts.changesResponse = true
    if additions.clientRoute != nil { adoptPatches() }
  }

  @inline(never) private func routeToSession() -> ClusterIndex? {
    guard let (cluster, index) = session.destination else { return nil }
    routing.plan.outcome = .forward(cluster: cluster, destination: index)
    if let table = routeTable { routing.facts = table.facts(of: routing.plan) }
    return cluster
  }

  /// Routes to a ServiceEntry, possibly after a DNS lookup of the host. Returns false if no entry can match.
  @inline(never) private func followServiceEntry() -> Bool {
    guard let entry = EntryRequest(self) else { return false }
    guard EntryLookup.needsAddresses(entry.request, in: entry.table, domain: snapshot.settings.domain) else {
      guard let route = entry.route(at: nil) else { return false }
      (routing.plan, routing.facts) = route
      follow(isFinal: true)
      return true
    }
    EntryResolver(worker: worker, table: entry.table).resolve(entry.request) { [self, request = serial] address in
      // The client may have gone, or another request have begun, while the name was looked up.
      guard serial == request, phase.isDeciding else { return }
      if let address, let route = entry.route(at: address) {
        (routing.plan, routing.facts) = route
        routing.address = address
      }
      follow(isFinal: true)
    } resumed: { [self] in
      client?.flush()
    }
    return true
  }

  /// Routes a request that no rule matches to the service behind a forwarded port; false when it is for no such port.
  private func goesBehindForwardedPort() -> Bool {
    // Most unknown hosts are names, so check the first byte before parsing an IP address.
    guard !isGateway, let table = routeTable, !head.host.isEmpty, case let first = head.headers.bytes[head.host.lowerBound],
      ASCII.isDigit(first) || first == UInt8(ascii: "["),
      let address = IPAddress(AddressForm.unbracketed(head.headers.text(head.host))),
      let target = worker.listeners.forwardTarget(at: address.unmapped, port: head.port ?? 80)
    else { return false }
    var context = RequestContext(port: target.port)
    context.host = target.host
    routing.plan = Router.route(head, context, in: table, random: &worker.random, facts: &routing.facts)
    return true
  }

  /// Answers a request without a route that is for a name below `clusterset.local`; false for any other.
  @inline(never) private func refusesUnexportedService() -> Bool {
    let called = caller.destination.map { UnexportedService($0.host, port: $0.port, snapshot) }
    guard let missing = called ?? UnexportedService(head.headers.bytes[head.host], port: head.port ?? 80, snapshot) else {
      return false
    }
    routing.plan.outcome = .notFound
    reply(ProxyReply(missing.reply))
    return true
  }

  /// Finds the filters of the calling workload or gateway; nil where none applies. If any apply, this also routes the request.
  private func selectClientFilters() -> SelectedFilters? {
    guard let local = peers.sourceLocal, let table = state.filters else { return nil }
    let isPatched = table.isPatched[local].asClient
    guard isPatched || !table.byWorkload[local].isEmpty else { return nil }
    // Route first: the route selects the Gateway on a shared port, and decides whether the body needs translating.
    if isGateway { GatewayRouting.routeForFilters(self) } else if isPatched { routeAgain() }
    let selected = adoptPatches().map(SelectedFilters.init) ?? clientFilters
    if let patches = selected.patches {
      if !patches.mayRunCode { return selected }
    } else {
      if selected.entries.isEmpty { return nil }
      if !isGateway { routeAgain() }
    }
    // No body has been read yet, so none can be malformed.
    if case .forward = routing.plan.outcome { _ = selectBuiltinFilters() }
    filters = ExchangeFilters(self)
    return selected
  }

  func openFilters() -> ExchangeFilters {
    let filters = filters ?? ExchangeFilters(self)
    self.filters = filters
    return filters
  }

  // MARK: Rewrite

  /// Rewrites and header operations, once, before the first try.
  private func applyRequestChanges() {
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

  private func applyPatchesToRequest() {
    guard let mutations = original.additions?.clientRoute?.route.headers.request, !mutations.isEmpty else { return }
    keepForGateway()
    mutate(by: mutations)
  }

  /// Applies header changes to the request. It edits a copy, because the new values may be read from the original head.
  func mutate(by mutations: [HeaderChange]) {
    var headers = head.headers
    headers.apply(mutations, ExchangeValues(exchange: self), isOfClient: true)
    head.headers = headers
    for change in mutations where change.action == .remove { routing.omitted.insert(named: change.field.name) }
  }

  /// Saves the head for reauthorization, before the route or a filter changes headers that policies may match on.
  func keepForGateway() {
    guard isGateway, original.atGateway == nil, let gateway = caller.gateway(in: state),
      state.gatewayPolicies[gateway]?.looksAtHeaders ?? false
    else { return }
    original.atGateway = requestAtGateway.map(KeptHead.init)
  }

  // MARK: Patches of EnvoyFilters

  /// The headers that are added to the response, made when they are first needed.
  var additions: ResponseAdditions {
    let additions = original.additions ?? ResponseAdditions()
    original.additions = additions
    routing.facts.changesResponse = true
    return additions
  }

  /// Chooses the manager of an identified request and applies it. False when the request has been answered.
  private func applyManager(from table: ManagerTable) -> Bool {
    if let target = peers.inbound {
      manager = table.manager(at: target, isTLS: caller.isTLS)
    } else if !isGateway, let local = peers.sourceLocal {
      let port = routeContext.port
      manager = table.manager(from: local, toPort: port)
      if caller.destination == nil, caller.lastCalledPort != port {
        caller.lastCalledPort = port
        client?.takeTimeouts(of: manager)
      }
    }
    if manager.isPatched { managed = ManagedRequest(self) }
    let rules = HeadRules(manager: manager, isSecondHop: caller.port.isMeshInbound)
    if let refusal = rules.apply(to: &head, isGRPC: isGRPC) {
      reply(refusal)
      return false
    }
    managed?.begin(by: rules)
    return true
  }

  /// Applies the manager of a workload that a caller of this node has reached. False when the request has been answered, or waits.
  private func applyManager(at target: InboundTarget, by addressed: AddressedCall?) -> Bool {
    let targetState = target.isNew ? worker.state : state
    let callee = targetState.manager(at: target)
    guard callee.isPatched else { return true }
    let request = managed ?? ManagedRequest(self)
    managed = request
    if original.head == nil { original.head = KeptHead(head) }
    return request.enter(target, under: callee, in: targetState, by: addressed)
  }

  /// Applies the gateway's or caller's patches for the request's current route.
  @discardableResult private func adoptPatches() -> ServedRoute? {
    guard let patches = worker.servedRoutes.route(of: self, on: routing.plan.route) else { return nil }
    additions.clientRoute = patches
    routing.facts.isGuarded = true
    if !patches.route.headers.request.isEmpty { routing.facts.changesRequest = true }
    if let timeout = patches.route.timeout { routing.facts.timeout = timeout }
    if patches.route.changesRetries { routing.facts.perTryTimeout = routeRetry?.perTryTimeout }
    return patches
  }

  /// Applies the patches of the workload that the request is about to enter. False if the request was refused.
  private func adoptPatches(at target: InboundTarget, in targetState: ServingState) -> Bool {
    guard let patches = worker.servedRoutes.route(to: target, isTLS: hasIdentity, in: targetState),
      patches.translatesGRPCWeb || !patches.responseHeaders.isEmpty
    else { return true }
    additions.workloadRoute = patches
    return !patches.translatesGRPCWeb || selectBuiltinFilters()
  }

  // MARK: Pick

  /// Picks the endpoint for this attempt and obtains a connection to it.
  func beginAttempt() {
    if worker.shared.overload.isShort, refuseForShortage() { return }
    if let managed, !managed.mayBeginAttempt() { return }
    phase.beginAttempt()
    attempt.isReady = false
    attempt.began = now
    if let trace { tracing.beginAttemptSpan(of: trace) }
    retries.attempts += 1
    if let inbound = peers.inbound {
      if enter(inbound) { connectToApplication() }
      return
    }
    guard let cluster = routing.cluster, snapshot.clusters.indices.contains(cluster) else {
      return reply(.noCluster(isGatewayAPI: false))
    }
    if state !== worker.state, lease.cluster != nil { lease.bind(to: cluster, of: state, on: worker) }
    // Read individual properties throughout: copying the whole cluster would retain each of its members.
    if snapshot.clusters[cluster].discovery == .originalDestination {
      if hasMirrorsToBegin, !mirrorWhatHasArrived() { return }
      armPerTryTimer()
      return connectOriginal(snapshot.clusters[cluster])
    }
    guard lease.cluster != nil else { return reply(.noCluster(isGatewayAPI: false)) }
    guard let chosen = pickEndpoint(in: cluster) else {
      if waitForEndpoint(leaveAttempt: { retries.attempts -= 1 }) { return }
      if snapshot.clusters[cluster].hasNoAddress { info.cause = .dns }
      return reply(ProxyReply(.noHealthyUpstream, closes: caller.callsWorkload))
    }
    let share: EndpointLease.Share = retries.count > 0 ? .retry : .request
    guard lease.acquire(share, within: snapshot.clusters[cluster].connectionPool, at: now) else { return reply(.overflow) }
    lease.beginAttempt(at: chosen)
    peers.destination = chosen.workload
    if hasMirrorsToBegin, !mirrorWhatHasArrived() { return }
    guard enter(chosen, of: cluster) else { return }
    armPerTryTimer()
    if chosen.isLocal { connectToApplication() } else { connect(to: chosen, in: cluster) }
  }

  /// With `maxConnections` open, a request waits for one of this worker's to be free; with `http1MaxPendingRequests` waiting
  /// too, it is answered 503 UO.
  private func waitForConnection(_ policy: ConnectionPoolPolicy?) {
    undoAttempt(wakingOthers: false)
    timers.perTry.cancel(on: worker.loop)
    var policy = policy ?? ConnectionPoolPolicy()
    var load = lease.cluster?.load
    if let limits = inboundAdmission?.limits {
      // Wait on the application's shared limits: any completed call to it frees a connection, however the call arrived.
      load = limits.load
      policy.maxPendingRequests = [policy.maxPendingRequests, limits.pool.maxPendingRequests].compactMap { $0 }.min()
    }
    guard let load, worker.connectionQueues.queue(of: load).add(self, policy) else { return reply(.overflow) }
  }

  /// Pauses the request until its service may have an endpoint again. Returns false if the request has to fail now.
  ///
  /// - Parameter leaveAttempt: gives up the attempt that has failed, if any.
  @inline(never) private func waitForEndpoint(leaveAttempt: () -> Void) -> Bool {
    guard peers.inbound == nil, caller.pinnedEndpoint == nil, body.isReplayable, let cluster = routing.cluster,
      let wait = lease.beginWait(in: cluster, of: snapshot, on: worker, waited: now - info.began)
    else { return false }
    leaveAttempt()
    lease.allowAllEndpoints()
    phase.reconsider()
    pause(wait, then: .endpoint)
    return true
  }

  private func pickEndpoint(in cluster: ClusterIndex) -> Endpoint? {
    var request = PickRequest(hash: lease.isSticky ? stickyHash(cluster) : nil)
    let token = routing.facts.hasSession ? session.token : nil
    request.preferred = token?.endpoint ?? caller.loginEndpoint
    filters?.overrideUpstream(&request, in: cluster)
    // The request has waited for the application of a workload that has admitted it, and must not be admitted twice.
    if queuePosition.isWoken, inboundAdmission?.limits != nil { request.preferred = lease.endpoint?.key }
    if retries.attempts > 1 {
      let policy = routeRetry
      if policy?.avoidPreviousHosts ?? true { request.tried = lease.tried }
      request.prefersRemote = policy?.remoteLocalities ?? false
    }
    if caller.pinnedEndpoint != nil {
      guard caller.followReplacement(in: snapshot.clusters[cluster], of: snapshot, from: peers.sourceLocal, isRequest: true)
      else { return nil }
      if caller.pinnedEndpoint != nil { request = PickRequest(pinnedBy: caller) }
    }
    let endpoint = lend(&state) { state in
      lease.pick(request, in: cluster, of: state.snapshot, on: worker) {
        caller.pinnedEndpoint == nil || caller.accepts($0, of: state.snapshot.clusters[cluster])
      }
    }
    guard let endpoint else { return nil }
    if routing.facts.hasSession { routing.stickyField = session.field(after: token, at: endpoint.key) }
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

  // MARK: Admit

  /// Admits the request to an endpoint. Another node enforces the policies of its own workloads.
  private func enter(_ endpoint: Endpoint, of cluster: ClusterIndex) -> Bool {
    attempt.isLegacyHTTP = endpoint.place.mesh?.isLegacyHTTP ?? false
    guard endpoint.isLocal else {
      // A request that was queued for a local application returns to it once the address is resolved again.
      if let call = inboundAdmission?.addressed, queuePosition.isWoken, call.endpoint == endpoint.key { return true }
      if inboundAdmission != nil { leaveWorkload() }
      return state.egressPolicies == nil || endpoint.mesh != nil
        || admit(toEgress: endpoint.address, endpoint.port, of: cluster)
    }
    if !attempt.preface.isEmpty { attempt.preface = [] }
    if let target = inboundTarget(of: endpoint, for: snapshot.clusters[cluster].service) { return enter(target) }
    attemptFailed(UpstreamFailure(.notProcessed, isSent: false))
    return false
  }

  /// Admits the request to a workload of this node. False when the workload has refused the request, or a step has paused it.
  private func enter(_ target: InboundTarget, by addressed: AddressedCall? = nil) -> Bool {
    attempt.isLegacyHTTP = target.isLegacyHTTP
    // Skip admission if the request already passed it, and then waited for a connection or lost its connection.
    if inboundAdmission?.hasPassed == true, inboundAdmission?.target == target { return admitAgain() }
    leaveWorkload()
    if state.filters != nil || target.isNew, !adoptPatches(at: target, in: target.isNew ? worker.state : state) { return false }
    if peers.inbound == nil, !arrive(at: target) { return false }
    if let trace {
      tracing.tell(of: trace, isMesh: true)
      // The workload's server span replaces the caller's span in the headers.
      trace.isTold = false
    }
    if state.managers != nil || target.isNew, peers.inbound == nil, !applyManager(at: target, by: addressed) { return false }
    guard admit(to: target, by: addressed) else { return false }
    inboundAdmission?.hasPassed = true
    return true
  }

  /// Prepares a local caller's request as if it had arrived from another node. Returns false if the request is refused.
  private func arrive(at target: InboundTarget) -> Bool {
    let targetState = target.isNew ? worker.state : state
    original.clientCertificate = lend(&head.headers) { $0.joined(.forwardedClientCert) }
    markAttempt()
    if targetState.changesRequests(to: target) || routing.plan.mirrors != 0 { original.head = KeptHead(head) }
    guard let refusal = head.arrive(at: target, in: targetState, on: worker) else { return true }
    reply(ProxyReply(refusal))
    return false
  }

  /// Undoes a local workload's changes to the request before it is retried on another endpoint.
  ///
  /// - Parameter outcome: nil where the attempt has none yet.
  private func leaveWorkload(after outcome: AttemptOutcome? = nil) {
    guard let target = inboundAdmission?.target else { return }
    if let outcome, let finished = finished(outcome, inboundAdmission?.refusal ?? []) { countAtWorkload(target, finished) }
    // Leave this application's connection queue, since the request no longer goes there.
    if inboundAdmission?.limits != nil { stopWaiting() }
    filters?.leaveWorkload()
    managed?.callee = nil
    endInboundAdmission()
    original.additions?.atWorkload = []
    original.additions?.workloadRoute = nil
    if let before = original.head { head = before.head }
    original.head = nil
    guard let before = original.clientCertificate else { return }
    original.clientCertificate = nil
    ForwardedClientCert.restore(before, in: &head)
  }

  /// Enforces the policies of a service outside the mesh.
  func admit(toEgress host: String, _ port: UInt16, of cluster: ClusterIndex?) -> Bool {
    guard state.egressPolicies != nil, let cluster else { return true }
    // The request has waited for a connection, or is tried at the same address again.
    if let known = attempt.egress, known.hasPassed, queuePosition.isWoken || known.leads(to: host, port) { return true }
    attempt.egress = EgressAdmission(to: snapshot.clusters[cluster].service, at: host, port, in: state)
    guard let egress = attempt.egress else { return true }
    if egress.policies.changesRequests {
      // Another attempt begins with the head that the client has sent.
      if let before = original.head { head = before.head } else { original.head = KeptHead(head) }
      original.additions?.atWorkload = []
    }
    guard admit(to: egress) else { return false }
    egress.hasPassed = true
    return true
  }

  func admitted(at point: EnforcementPoint.Kind) {
    switch point {
    case .gateway, .outbound: follow()
    case .route:
      routing.isAuthorized = true
      follow()
    case .workload:
      inboundAdmission?.hasPassed = true
      connectToApplication()
    case .egress(let egress):
      egress.hasPassed = true
      guard let cluster = routing.cluster else { return }
      if let endpoint = lease.endpoint {
        connect(to: endpoint, in: cluster)
      } else {
        connectOriginal(snapshot.clusters[cluster])
      }
    }
  }

  // MARK: Connect

  /// Connects to another node, or to a server outside the mesh.
  private func connect(to endpoint: Endpoint, in cluster: ClusterIndex) {
    var key = lend(&state) { UpstreamKey(to: endpoint, in: cluster, from: peers.sourceLocal, $0) }
    let http2 = speaksHTTP2(by: key, to: cluster)
    key.confine(toPool: lend(&lease) { $0.cluster?.poolHash })
    if let own = caller.ownAddress, !caller.port.isInContainer { key.keep(for: own) }
    if head.wantsUpgrade, key.isMesh {
      worker.connector.keep(&key, forTunnelsOf: cluster, isPinned: caller.pinnedEndpoint != nil, state)
    }
    attempt.preface = []
    if !key.isMesh { announceClient(to: cluster, by: &key) }
    if reuse(&key, http2: http2) { return }
    let address = EndpointAddress(endpoint, in: cluster, source: peers.sourceLocal, state)
    connectAnew(key, address.host, address.port, snapshot.clusters[cluster], address.security, http2: http2)
  }

  /// Whether to call the cluster with HTTP/2. A gRPC call does so even if the port declares no protocol.
  @inline(__always) private func speaksHTTP2(by key: borrowing UpstreamKey, to cluster: ClusterIndex) -> Bool {
    let declared = snapshot.clusters[cluster].protocol
    let use = snapshot.clusters[cluster].connectionPool.http2
    return key.speaksHTTP2(declared, use) || (use == .likeClient && caller.isHTTP2) || (isGRPC && declared == .auto)
  }

  private func announceClient(to cluster: ClusterIndex, by key: inout UpstreamKey) {
    guard let version = snapshot.clusters[cluster].proxyProtocol else { return }
    attempt.preface = caller.proxyHeader(version)
    key.keep(forProxyHeaderOf: caller)
  }

  /// Tries to get the connection that the request has waited for.
  func endWaiting() {
    let request = serial
    beginAttempt()
    // If the request is still marked as woken, it was not queued again, so remove it from the queue.
    if serial == request, queuePosition.isWoken { queuePosition.queue?.remove(self, hasUsedTurn: true) }
  }

  /// The routed cluster, if both caller and endpoint are on this node. Its connection pool settings apply as they would to a remote call.
  private var clusterOfLocalCall: ClusterIndex? { lend(&lease) { $0.isAtThisNode } ? routing.cluster : nil }

  /// Connects to the application of the workload that has admitted the request, in its port's protocol, wherever the caller runs.
  private func connectToApplication() {
    guard let target = inboundAdmission?.target else { return }
    if let call = inboundAdmission?.addressed, !call.isUsual { return connect(as: call) }
    if caller.port.isCapturedInbound { return connectTransparently() }
    var key = UpstreamKey(toApplication: target.endpoint)
    if let cluster = clusterOfLocalCall {
      if snapshot.clusters[cluster].tls.originates { return connect(originatingTLSOf: cluster) }
      if inboundAdmission?.hasOnePool == false { key.confine(toPool: lend(&lease) { $0.cluster?.poolHash }) }
      if target.declared == .tcp { announceClient(to: cluster, by: &key) }
    }
    if !attempt.preface.isEmpty { key.keep(forProxyHeaderOf: caller) }
    // Do not preserve the client address under `maxConnections`: each per-client pool could open one connection too many.
    let isLimited = target.cluster != nil && inboundAdmission?.limits?.pool.maxConnections != nil
    var client = lend(&state) { $0.clientAddresses.client(of: caller, at: target) }
    if isLimited { client = client.map { TransparentProxy.standIn(isV6: $0.isV6) } }
    if let client { key.keep(for: client) }
    let http2 = applicationSpeaksHTTP2
    guard !reuse(&key, http2: http2), let place = inboundAdmission?.application(in: state) else { return }
    connectAnew(key, place.host, place.port, nil, client.map { .transparent(client: $0) } ?? .plain, http2: http2)
  }

  private var applicationSpeaksHTTP2: Bool {
    let cluster = clusterOfLocalCall
    let port = head.port
    return lend(ifSet: &inboundAdmission) { $0.speaksHTTP2(authorityPort: port, isGRPC: isGRPC, from: cluster, in: state) }
      ?? false
  }

  /// Connects to an application that terminates the caller's TLS itself.
  @inline(never) private func connect(originatingTLSOf cluster: ClusterIndex) {
    guard let inboundAdmission else { return }
    var place = EndpointAddress(inboundAdmission, in: state)
    place.originateTLS(ifAskedBy: cluster, source: peers.sourceLocal, at: inboundAdmission.target, state)
    if !inboundAdmission.hasOnePool { place.key.confine(toPool: lease.cluster?.poolHash) }
    announceClient(to: cluster, by: &place.key)
    let http2 = speaksHTTP2(by: place.key, to: cluster)
    if !reuse(&place.key, http2: http2) { connectAnew(place.key, place.host, place.port, nil, place.security, http2: http2) }
  }

  /// Connects to the application, using the address of a client outside the mesh as the source.
  private func connectTransparently() {
    guard let inboundAdmission else { return }
    var place = EndpointAddress(inboundAdmission, for: caller, in: state)
    let http2 = applicationSpeaksHTTP2
    if !reuse(&place.key, http2: http2) { connectAnew(place.key, place.host, place.port, nil, place.security, http2: http2) }
  }

  /// Connects to the application with the settings of the external destination by which it was addressed.
  private func connect(as call: AddressedCall) {
    var key = call.place.key
    if !attempt.preface.isEmpty { key.keep(forProxyHeaderOf: caller) }
    let http2 = call.place.speaksHTTP2
    if !reuse(&key, http2: http2) { open(key, call.address, nil, call.place.security, http2: http2) }
  }

  /// Connects to the request's original host and port (`PassthroughCluster`), in the client's protocol.
  private func connectOriginal(_ cluster: Cluster) {
    let asked = caller.destination
    let isByAuthority = asked == nil || cluster.resolvesRequestedName
    var host = isByAuthority ? head.headers.text(head.host) : String(decoding: asked?.host ?? [], as: UTF8.self)
    if let address = routing.address { host = address.description }
    if cluster.service == nil { host = state.outsideHost(host, seenBy: peers.sourceLocal) }
    let called = OriginalDestination(host: host, port: asked?.port ?? head.port ?? 80, in: cluster, isAtGateway: isGateway)
    guard !called.host.isEmpty else { return cannotConnect(to: nil, .dns) }
    let port = called.port
    let name = host.hasPrefix("[") ? String(host.dropFirst().dropLast()) : host
    guard admit(toEgress: name, port, of: routing.cluster) else { return }
    let isNamed = caller.routesByAuthority || routing.address != nil
    let security =
      cluster.tls.isPlainOutside
      ? .plain
      : UpstreamSecurity(cluster.tls, host: isNamed ? head.headers.text(head.host) : name, source: peers.sourceLocal, state)
    var key = UpstreamKey(toOutside: host, port, of: cluster.service, security, state)
    key.confine(toPool: lease.cluster?.poolHash)
    if let network = caller.port.network { key.keep(for: network) }
    if let own = caller.ownAddress { key.keep(for: own) }
    // At a gateway, ignore the client's protocol: the client may be another node, and the server may not support it.
    let http2 = isGateway ? cluster.protocol.isHTTP2 || isGRPC : caller.isHTTP2
    if !reuse(&key, http2: http2) { connectAnew(key, name, port, cluster, security, http2: http2) }
  }

  /// Sends the request on a pooled connection, or queues it on one that is connecting; false if there is neither.
  private func reuse(_ key: inout UpstreamKey, http2: Bool) -> Bool {
    key.allowsReuse = http2 || !head.wantsUpgrade
    attempt.isMesh = key.isMesh
    if caller.login != 0 || lend(&head.headers, to: { $0.contains(.authorization) }) {
      ConnectionLogin(exchange: self).narrow(&key, http2: http2)
    }
    if http2 {
      if head.headers.bytes.count > ProxyLimits.sharedHeadBytes, !attempt.isMesh { key.isForLongHeads = true }
      guard let place = worker.connector.http2Upstream(key, for: self) else { return false }
      attach(place, isReady: place.isReady)
      return true
    }
    guard key.allowsReuse, !retries.mustOpenNew,
      let idle = worker.upstreams.take(key, now: now, mustBeFresh: needsFreshConnection)
    else { return false }
    attach(idle, isReady: true)
    return true
  }

  /// Gives the attempt its upstream. One that is not ready yet reports when it is.
  @inline(__always) private func attach(_ upstream: any Upstream, isReady: Bool) {
    attempt.upstream = upstream
    attempt.address = upstream.addressText
    if isReady { send(on: upstream) }
  }

  /// Fails an attempt that gets no upstream.
  ///
  /// - Parameter address: nil if the endpoint's name has none.
  private func cannotConnect(to address: SocketAddress?, _ why: ProxyError.ConnectFailure) {
    attempt.address = address?.description ?? ""
    attemptFailed(UpstreamFailure(.connect(why), isSent: false))
  }

  private func connectAnew(
    _ key: UpstreamKey, _ host: String, _ port: UInt16, _ cluster: Cluster?, _ security: UpstreamSecurity, http2: Bool
  ) {
    if let address = SocketAddress(endpoint: host, port: port) { return open(key, address, cluster, security, http2: http2) }
    resolve(host, cluster?.discovery) { exchange, address in
      guard let address else { return exchange.cannotConnect(to: nil, .dns) }
      exchange.open(key, .ip(address, port: port), cluster, security, http2: http2)
    }
  }

  /// Looks up the address for this attempt, at once or later. LOGICAL_DNS takes the first address, and otherwise the attempts
  /// take the cached addresses in turn.
  private func resolve(_ name: String, _ discovery: Cluster.Discovery?, then: @escaping (Exchange, IPAddress?) -> Void) {
    let attemptBegan = attempt.began
    let bound = LoopBound((exchange: self, then: then), on: worker.loop)
    let known = worker.shared.resolver.addresses(of: name, now: now, keepingLast: discovery == .logicalDNS) { addresses in
      bound.loop.post {
        let (exchange, then) = bound.value
        // The client may have gone, or another request have begun, while the name was looked up.
        guard exchange.phase.isConnecting, exchange.attempt.began == attemptBegan, exchange.attempt.upstream == nil else {
          return
        }
        then(exchange, addresses.first)
        exchange.client?.flush()
      }
    }
    guard let known else { return }
    guard !known.isEmpty else { return then(self, nil) }
    let index: Int = discovery == .logicalDNS ? 0 : max(0, retries.attempts - 1) % known.count
    then(self, known[index])
  }

  /// Opens a new connection, or queues the request if the limits allow none. An address outside the mesh that leads to an
  /// application of this node first passes that workload's admission.
  ///
  /// - Parameter cluster: nil for a call to the application of a workload that has already admitted the request.
  private func open(
    _ key: UpstreamKey, _ address: SocketAddress, _ cluster: Cluster?, _ security: UpstreamSecurity, http2: Bool
  ) {
    if cluster?.discovery == .originalDestination {
      guard !worker.listeners.reachesNoServer(at: address, from: caller.port) else {
        return cannotConnect(to: address, .unreachable)
      }
    }
    if cluster != nil {
      if let application = worker.hostAddresses.application(at: address, in: state, now: worker.loop.now) {
        let place = EndpointAddress(at: address, security, http2: http2)
        let call = AddressedCall(application, lease.endpoint?.key, place, to: address)
        if enter(application.target, by: call) { connectToApplication() }
        return
      }
      if inboundAdmission != nil { leaveWorkload() }
      if state.fence.refuses(address, of: cluster?.service, lease.endpoint) {
        return cannotConnect(to: address, LocalEndpointFence.refusal)
      }
    }
    let policy = cluster?.connectionPool ?? clusterOfLocalCall.map { snapshot.clusters[$0].connectionPool }
    let limits = inboundAdmission?.limits
    let terms = UpstreamConnectionLimits(policy, lease.cluster?.load, limits, application: inboundAdmission?.target.endpoint)
    var written = (policy ?? limits?.pool)?.connectTimeout ?? snapshot.settings.connectTimeout
    // For a local caller, use the shorter of the caller's and the application's connect timeouts.
    if policy != nil, let own = limits?.pool.connectTimeout, own < written { written = own }
    let timeout = lease.endpoint?.connectTimeout(written) ?? written
    let origin =
      inboundAdmission?.origin(in: state) ?? CallOrigin(of: caller, isPassedThrough: cluster?.discovery == .originalDestination)
    do throws(ProxyError.ConnectFailure) {
      let opened = try worker.connector.openUpstream(
        key, to: address, security, terms, state, http2: http2, within: timeout, preface: attempt.preface, from: origin,
        for: self)
      guard let opened else { return waitForConnection(policy) }
      attach(opened.upstream, isReady: opened.isReady)
    } catch {
      guard error == .outOfFiles, worker.shedder.awaitsFiles(forCallSince: info.began) else {
        return cannotConnect(to: address, error)
      }
      undoAttempt(wakingOthers: false)
      timers.perTry.cancel(on: worker.loop)
      pause(OverloadLimits.connectRetry, then: .retry)
    }
  }

  // MARK: Send the request

  /// Starts the route's built-in filters. Returns false if they reject the body bytes received so far.
  @inline(__always) private func selectBuiltinFilters() -> Bool {
    guard routing.builtins == nil, !head.wantsUpgrade,
      let chain = BuiltinFilterChain.select(for: &head, on: SelectedRoute(of: self))
    else { return true }
    return start(chain)
  }

  private func start(_ builtins: BuiltinFilterChain) -> Bool {
    routing.builtins = builtins
    if grpc == nil, callsGRPC { grpc = GRPCCall() }
    // The body has been read meanwhile where an admission step has paused the request.
    guard body.hasEnded || !body.replay.isEmpty else { return true }
    let decoded = builtins.decode(body.replay, isLast: body.hasEnded)
    if let failure = builtins.failure {
      requestBodyFailed(ProxyReply(failure))
      return false
    }
    body.replay = []
    grpc?.requestMessages = GRPCMessageCounter()
    decoded.withUnsafeBufferPointer { forwardBody($0) }
    return true
  }

  /// Tells the next hop which attempt this is, and how long it may take.
  @inline(__always) private func markAttempt() {
    if peers.inbound == nil, !manager.defaults.headers.leavesOutAttemptCount, !routing.omitted.contains(.attemptCount) {
      head.headers.set(Names.attemptCount, number: UInt64(max(1, retries.attempts)))
    }
    if timers.timeLimit != nil || perTryTimeout != nil { announceTimeLimit() }
  }

  /// Hands head and known body bytes to the upstream.
  func send(on upstream: any Upstream) {
    phase.beginSending()
    attempt.isReady = true
    if peers.inbound != nil || inboundAdmission == nil { markAttempt() }
    if attempt.isMesh {
      if let sourceLocal = peers.sourceLocal, let line = state.sourceLines[sourceLocal] { head.headers.set(line) }
      if state.hasSharedServices, let cluster = routing.cluster, let line = state.serviceLine(of: cluster) {
        head.headers.set(line)
      }
    } else if retries.attempts > 1 {
      head.headers.remove(Names.betweenNodes)
    }
    if let trace, inboundAdmission == nil { tracing.tell(of: trace, isMesh: attempt.isMesh) }
    if headerCase.isKept { headerCase.spellRequest() }
    managed?.prepareRequest()
    info.notes?.sends(on: upstream, at: now, isWhole: body.hasEnded)
    upstream.begin(&head, for: self)
    if !body.replay.isEmpty { body.replay.withUnsafeBufferPointer { upstream.write($0) } }
    if body.hasEnded {
      upstream.end(trailers: requestTrailers)
    } else {
      if !body.isReplayable { body.replay = [] }
      pumpRequestBody()
    }
    upstream.flush()
  }

  /// Moves request body bytes as far as the upstream, or the replay buffer, has room.
  func pumpRequestBody() {
    if let tunnel { return tunnel.moved() }
    guard !isPumping else {
      mustPumpAgain = true
      return
    }
    isPumping = true
    repeat {
      mustPumpAgain = false
      pumpUntilFull()
    } while mustPumpAgain
    isPumping = false
    if let check = pipeline?.pending { sendWithBody(check) }
    managed?.buffer.bodyMoved()
  }

  private func pumpUntilFull() {
    // Bytes after an upgrade request belong to the new protocol, once that is agreed.
    guard !phase.isIdle, !body.hasEnded, !head.wantsUpgrade, let client else { return }
    do throws(MessageError) {
      while canTakeBody {
        if filters?.takesRequestBody == false {
          body.isAwaited = false
          return
        }
        switch try client.nextBodyEvent() {
        case .data:
          if managed?.buffer.isOverLimit == true { return requestBodyFailed(RequestBuffer.refusal) }
          if let failure = routing.builtins?.failure { throw failure }
        case .needMore:
          if isGateway, !body.isAwaited {
            body.isAwaited = true
            if let limit = bodyLimit { client.awaitBody(within: limit) }
          }
          attempt.upstream?.flush()
          return
        case .end:
          body.isAwaited = false
          if let builtins = routing.builtins {
            let last = builtins.decode([], isLast: true)
            if let failure = builtins.failure { throw failure }
            last.withUnsafeBufferPointer { takeBody($0) }
          }
          if let filters { return filters.requestEnded(trailers: client.requestTrailers) }
          endRequest()
          if routing.plan.mirrors != 0, body.isReplayable { sendMirrors(body.replay) }
          attempt.upstream?.flush()
          return
        }
      }
    } catch {
      requestBodyFailed(ProxyReply(error))
      return
    }
    body.isAwaited = false
    guard attempt.isReady, let upstream = attempt.upstream else { return }
    upstream.waitForRoom()
    upstream.flush()
  }

  func endRequest() {
    body.hasEnded = true
    info.requestEnded = now
    awaitAnswer()
    guard attempt.isReady else { return }
    info.notes?.sendEnded = now
    let trailers = requestTrailers
    lend(&attempt.upstream) { $0?.end(trailers: trailers) }
  }

  private var requestTrailers: HeaderBlock? {
    if let filters { filters.requestTrailers } else { lend(&client) { $0?.requestTrailers } }
  }

  /// As in Envoy, a request that has no endpoint is not mirrored.
  private var hasMirrorsToBegin: Bool { routing.plan.mirrors != 0 && routing.mirrors == .tooEarly }

  /// Starts mirroring before admission, because a workload of this node may refuse the request at once. False if the request has ended.
  @inline(never) private func mirrorWhatHasArrived() -> Bool {
    let request = serial
    routing.mirrors = .due
    markAttempt()
    if body.hasEnded { sendMirrors(body.replay) } else { pumpRequestBody() }
    return serial == request && phase.awaitsResponse
  }

  /// Mirrors the request once it is complete, admitted and rewritten. A request too long to buffer is not mirrored.
  func sendMirrors(_ body: [UInt8]) {
    guard routing.mirrors == .due, let mirrors = route?.mirrors else { return }
    routing.mirrors = .sent
    for index in mirrors.indices.prefix(TrafficLimits.mirrorsMax) where routing.plan.mirrors & (1 << UInt32(index)) != 0 {
      guard let cluster = mirrors[index].cluster else { continue }
      Mirror.send(self, body, to: cluster)
    }
  }

  private var canTakeBody: Bool {
    if attempt.isReady, let pending = lend(&attempt.upstream, to: { $0?.pendingOutput }) {
      return pending < ProxyLimits.outputHighWater
    }
    if managed?.buffer.isHolding == true { return holdBody() }
    if body.replay.count < ProxyLimits.retryBodyBytes { return true }
    let isWantedByCheck: Bool = body.replay.count < (pipeline?.pending?.bodyBytesWanted ?? 0)
    return isWantedByCheck && holdBody()
  }

  /// Reserves memory for the buffered body and its next byte. Returns false if the node's budget is exhausted.
  func holdBody() -> Bool {
    if body.replay.count < ProxyLimits.longBodyBytes { return true }
    if body.place?.budget !== worker.shared.overload.heldBodies {
      body.place = BufferReservation(in: worker.shared.overload.heldBodies)
    }
    return body.place?.grow(to: body.replay.count + (body.hasEnded ? 0 : 1)) == true
  }

  /// Body bytes from the client.
  func requestBody(_ bytes: UnsafeBufferPointer<UInt8>) {
    if let tunnel { return tunnel.received(bytes) }
    info.requestBodyBytes += UInt64(bytes.count)
    body.movedAt = now
    body.isAwaited = false
    client?.touch()
    // Stop forwarding an oversized body, so that the upstream cannot mistake it for a complete one.
    if managed?.buffer.isOverLimit == true { return }
    if let builtins = routing.builtins { return builtins.decode(bytes).withUnsafeBufferPointer { takeBody($0) } }
    takeBody(bytes)
  }

  private func takeBody(_ bytes: UnsafeBufferPointer<UInt8>) {
    if let filters { filters.requestBody(bytes) } else { forwardBody(bytes) }
  }

  func forwardBody(_ bytes: UnsafeBufferPointer<UInt8>) {
    guard !bytes.isEmpty else { return }
    grpc?.requestMessages.pass(bytes)
    if attempt.isReady, body.isReplayable, body.replay.count + bytes.count > ProxyLimits.retryBodyBytes,
      !hasPlace(forBodyOf: body.replay.count + bytes.count)
    {
      body.isReplayable = false
      body.place = nil
      body.replay = []
    }
    if body.isReplayable { body.replay.append(contentsOf: bytes) }
    if attempt.isReady, let upstream = attempt.upstream { upstream.write(bytes) }
  }

  /// Returns the body that waits here to the filters, which forward it anew.
  func takeBackBody() -> MessageParts {
    let parts = MessageParts(body: body.replay, hasEnd: body.hasEnded || head.wantsUpgrade)
    body.replay = []
    body.hasEnded = false
    grpc?.requestMessages = GRPCMessageCounter()
    return parts
  }

  /// Rules out another attempt with this body.
  func forbidReplay() { body.isReplayable = false }

  /// Whether a long body may be buffered for retries. Memory is reserved only if the body may be needed again.
  private func hasPlace(forBodyOf count: Int) -> Bool {
    guard count <= (manager.patches.bufferBytes ?? ProxyLimits.longBodyBytes) else { return false }
    if (body.place?.bytes ?? 0) >= count { return true }
    guard routing.plan.mirrors != 0 || retryPolicy.map({ $0.attempts > 0 }) ?? false else { return false }
    return keepBody(of: count)
  }

  /// Reserves memory for an optional copy of the body. Returns false if the budget is exhausted or memory is short.
  func keepBody(of count: Int) -> Bool {
    guard worker.shared.overload.level == .normal else { return false }
    if body.place == nil { body.place = BufferReservation(in: worker.shared.overload.keptBodies) }
    return body.place?.grow(to: count) == true
  }

  /// A malformed body ends the request as an error, never as a shorter body (RFC 9112).
  private func requestBodyFailed(_ answer: ProxyReply) {
    dropUpstream()
    if makeWayForReply() { return reply(answer) }
    info.flags.insert(.downstreamProtocolError)
    cutResponse()
  }

  func upstreamConnected(_ upstream: any Upstream) {
    guard phase.isConnecting, attempt.upstream === upstream else { return }
    send(on: upstream)
  }

  func upstreamInterim(_ interim: inout ResponseHead) {
    guard phase.isSending else { return }
    let spellings = headerCase.isKept ? headerCase.spellings(of: interim.headers) : nil
    interim.headers.removeHopByHop()
    interim.headers.remove(Names.neverToClients)
    if headerCase.isKept { headerCase.spell(&interim.headers, as: spellings) }
    client?.interim(interim)
  }

  func upstreamCanTakeMore() { pumpRequestBody() }

  func flushClient() { client?.flush() }

  var toleratesLegacyResponses: Bool { attempt.isLegacyHTTP }

  // MARK: The response head

  /// Passes the response on, unless it leads to a retry or an earlier attempt is still worth waiting for.
  func upstreamResponded(_ response: inout ResponseHead) {
    guard phase.isSending else { return }
    info.serviceMilliseconds = milliseconds(now - attempt.began)
    if response.status == 101 { return switchProtocols(&response) }
    let isNotProcessed = attempt.isMesh && response.headers.contains(.notProcessed)
    if isNotProcessed || response.status >= 400 || routing.overrides != nil || response.headers.contains(.grpcStatus) {
      info.cause = attempt.isMesh ? CauseField.read(response.headers) : nil
      let outcome: AttemptOutcome = isNotProcessed ? .notProcessed : .response(attemptResponse(response))
      var input = retryInput(after: outcome)
      input.isSent = !isNotProcessed
      if retryAtWorkload(input) || carryOut(RetryDecision(input, random: &worker.random), for: input) { return }
      let isFailureOfMesh = isNotProcessed || (info.cause != nil && response.status >= 500)
      if isFailureOfMesh, let earlier = retries.earlier?.first { return resume(earlier) }
      managed?.gatewayResponse?.isAnsweredByMesh = isNotProcessed
    }
    passOn(&response)
  }

  /// Writes the upstream's head to the client, with what the mesh adds.
  private func passOn(_ response: inout ResponseHead) {
    guard client != nil, attempt.upstream != nil else { return }
    dropEarlierAttempts()
    phase.beginResponse()
    cancelTimers(keepingTotal: true)
    settleAttempt(with: response)
    info.status = UInt16(clamping: response.status)
    if lease.endpoint?.side != nil { info.uncountedStatus = info.status }
    info.responseMoved = now
    if case .length = response.framing { info.hasLength = true }
    info.details = "via_upstream"
    info.upstreamLocalAddress = !worker.state.isLogging ? "" : attempt.upstream?.localAddressText ?? ""
    editResponse(&response)
    if peers.inbound != nil, head.wantsUpgrade, (200..<300).contains(response.status), let name = ResponseFields.notSwitched {
      response.headers.add(name, Names.yes)
    }
    info.closesAfter = mustCloseAfter
    info.notes?.answers(with: response.headers, at: now, isUpstreams: true)
    if let managed, managed.gatewayResponse?.redirects(response, isLocal: false) == true { return dropResponse() }
    if let filters { return filters.respond(response) }
    send(&response, closing: info.closesAfter)
  }

  /// Tells the balancer how the endpoint did. A gRPC answer says so in its trailers.
  private func settleAttempt(with response: borrowing ResponseHead) {
    guard isGRPC, response.status == 200 else { return settleAttempt(status: response.status) }
    if let status = GRPCStatus.read(response.headers) {
      settleAttempt(status: GRPCStatus.http(status))
    } else {
      grpc?.isSettledLater = true
    }
  }

  private func editResponse(_ response: inout ResponseHead) {
    let spellings = headerCase.isKept ? headerCase.spellings(of: response.headers) : nil
    let reasonPhrase = attempt.isLegacyHTTP ? headerCase.reasonPhrase(of: response) : nil
    response.headers.removeHopByHop(keepingUpgrade: false)
    response.headers.remove(Names.neverToClients)
    if let reasonPhrase { headerCase.keep(reasonPhrase, in: &response) } else { nameServer(&response.headers) }
    if let serviceMilliseconds = info.serviceMilliseconds, !manager.defaults.headers.leavesOutDebug {
      response.headers.set(Names.serviceTime, number: serviceMilliseconds)
    }
    if let stickyField = routing.stickyField { session.addSticky(stickyField, to: &response.headers) }
    worker.addDate(to: &response.headers)
    if response.status >= 400 { tellRequestID(&response.headers) }
    applyResponseChanges(&response.headers)
    if headerCase.isKept { headerCase.spell(&response.headers, as: spellings) }
    grpc?.status = GRPCStatus.read(response.headers)
  }

  /// Whether an HTTP/1 connection must close after this request, because its next bytes are ambiguous: a client that expected
  /// `100 Continue` may or may not send its body, and one refused an upgrade may already use the new protocol.
  private var mustCloseAfter: Bool {
    guard !caller.isHTTP2 else { return false }
    if !head.keepsAlive || head.wantsUpgrade { return true }
    if caller.port.isDraining || worker.connections.isDraining || worker.shared.overload.level > .normal { return true }
    return head.expectsContinue && !body.hasEnded && info.requestBodyBytes == 0
  }

  // MARK: The response body

  func upstreamBody(_ bytes: UnsafeBufferPointer<UInt8>) {
    if let filters, phase.isResponding { filters.responseBody(bytes) } else { passOn(body: bytes) }
  }

  func passOn(body bytes: UnsafeBufferPointer<UInt8>) {
    guard phase.hasResponse, client != nil else { return }
    info.responseBodyBytes += UInt64(bytes.count)
    grpc?.responseMessages.pass(bytes)
    send(body: bytes)
    lend(&client) { $0?.touch() }
    info.responseMoved = now
    let pendingOutput: Int = lend(&client) { $0?.pendingOutput } ?? 0
    if pendingOutput >= ProxyLimits.outputHighWater {
      info.responseMoved = .distantFuture
      info.hasWaitedOnPurpose = true
      attempt.upstream?.pause()
    }
  }

  func clientCanTakeMore() {
    if let tunnel { tunnel.moved() } else if filters?.takesResponseBody != false { attempt.upstream?.resume() }
  }

  func upstreamEnded(trailers: HeaderBlock?) {
    guard let filters, phase.isResponding else { return endResponse(trailers: trailers) }
    attempt.upstream = nil
    filters.responseEnded(trailers: trailers)
  }

  func endResponse(trailers: HeaderBlock?) {
    guard phase.hasResponse, let client else { return }
    if let trailers, grpc?.status == nil { grpc?.status = GRPCStatus.read(trailers) }
    if grpc?.isSettledLater == true { settleAttempt(status: grpc?.status.map(GRPCStatus.http) ?? 200) }
    info.notes?.ends(with: trailers, at: now)
    sendEnd(trailers: trailers, to: client)
    attempt.upstream = nil
    // Keep the connection open if the response headers said so, since the client may already have sent its next request.
    let keepAlive = !info.closesAfter && phase.isResponding
    finish()
    client.exchangeEnded(keepAlive: keepAlive)
  }

  // MARK: Upgrades

  /// After a protocol switch, an unframed byte stream follows in both directions.
  private func switchProtocols(_ response: inout ResponseHead) {
    guard head.wantsUpgrade, head.headers.asksForUpgrade(of: response.headers), let client, let upstream = attempt.upstream
    else {
      dropUpstream()
      return attemptFailed(UpstreamFailure(.malformed(MessageError(.malformedStatusLine, status: 502))))
    }
    dropEarlierAttempts()
    cancelTimers()
    countForRelease(status: 101)
    phase.beginTunnel()
    info.status = 101
    info.details = "via_upstream"
    let spellings = headerCase.isKept ? headerCase.spellings(of: response.headers) : nil
    response.headers.removeHopByHop(keepingUpgrade: true)
    response.headers.remove(Names.neverToClients)
    if let stickyField = routing.stickyField { session.addSticky(stickyField, to: &response.headers) }
    applyResponseChanges(&response.headers)
    response.headers.add(Names.connection, Names.upgradeValue)
    if !caller.isHTTP2 { WebSocket.completeResponse(&response, to: head) }
    if headerCase.isKept { headerCase.spell(&response.headers, as: spellings) }
    info.notes?.answers(with: response.headers, at: now, isUpstreams: true)
    info.responseHeadBytes = UInt64(client.respond(response, closing: false))
    client.touch()
    relay(between: client, and: upstream)
  }

  private func relay(between client: any Downstream, and upstream: any Upstream) {
    let connection = UpgradedConnection(of: self)
    upgraded = connection
    worker.add(connection)
    attempt.upstream = nil
    attempt.isReady = false
    let server = upstream.upgrade(for: connection)
    if let socket = client.giveSocket() { return connection.open(between: socket, and: server) }
    let stream = TunnelEnd(self, client, isAccepted: true)
    tunnel = stream
    connection.open(between: stream, and: server)
  }

  /// Turns the stream of a CONNECT into one end of an opaque connection.
  func beginTunnel(from client: any Downstream) -> TunnelEnd {
    phase.beginTunnel()
    let end = TunnelEnd(self, client)
    tunnel = end
    return end
  }

  /// Ends an upgraded request, or a CONNECT, which its `TCPForwarding` counts and logs.
  func endTunnel() {
    tunnel = nil
    guard let relayed = upgraded.take()?.leaveExchange() else {
      phase.end()
      return
    }
    info.requestBodyBytes += relayed.bytesFromClient
    info.responseBodyBytes += relayed.bytesFromServer
    if let failure = relayed.failure { note(failure) }
    finish()
  }

  // MARK: A silent node

  func upstreamIsLate(_ silence: Silence) {
    let isStillUploading = silence.isSent && !requestHasEnded
    guard phase.isAttempting, !isStillUploading else { return lease.suspectNode() }
    var input = retryInput(after: .suspected)
    silence.describe(in: &input)
    guard let decision = lease.decide(in: silence, input, hasOtherEndpoint: hasOtherEndpoint, on: worker) else { return }
    _ = carryOut(decision, for: input)
  }

  private func setAttemptAside() {
    guard let upstream = attempt.upstream as? HTTP2Upstream else { return }
    let earlier = EarlierAttempt(of: self, on: upstream, lease.setAttemptAside())
    retries.earlier = (retries.earlier ?? []) + [earlier]
    attempt.upstream = nil
  }

  /// Abandons the current attempt and returns to an earlier one, because that has got a response or the current one has failed.
  func resume(_ earlier: EarlierAttempt) {
    forget(earlier)
    cancelTimers(keepingTotal: true)
    dropUpstream()
    releaseAttempt()
    leaveWorkload()
    phase.beginSending()
    attempt = earlier.attempt
    lease.resume(earlier.lease)
    if let cluster = routing.cluster { _ = lease.acquire(.request, within: snapshot.clusters[cluster].connectionPool, at: now) }
    peers.destination = lease.endpoint?.workload
    if routing.facts.hasSession, let key = lease.endpoint?.key {
      routing.stickyField = session.field(after: session.token, at: key)
    }
    info.cause = nil
    info.flags.remove(.upstreamRetryLimitExceeded)
    earlier.handBack()
    armPerTryTimer()
  }

  func forget(_ earlier: EarlierAttempt) { retries.earlier?.removeAll { $0 === earlier } }

  @inline(__always) private func dropEarlierAttempts() {
    guard retries.earlier != nil else { return }
    for earlier in retries.earlier.take() ?? [] { earlier.cancel() }
  }

  // MARK: Failures and other tries

  func upstreamFailed(_ failure: UpstreamFailure) {
    attempt.upstream = nil
    attempt.isReady = false
    if failure.isSilent { lease.report(.connectFailed, at: now) }
    if phase.isAttempting {
      if phase.isConnecting { worker.counters.upstreamConnectFailures += 1 }
      attemptFailed(failure)
    } else if phase.isResponding {
      note(failure)
      if failure.isNodeLost { info.cause = .nodeLost }
      if makeWayForReply() { return reply(localReply(for: failure)) }
      if managed?.gatewayResponse?.isReplaced == true { return endResponse(trailers: nil) }
      if grpc?.isSettledLater == true { settleAttempt(status: 0) }
      cutResponse(for: failure)
    }
  }

  /// Called when the current attempt fails before any response.
  private func attemptFailed(_ failure: UpstreamFailure) {
    attempt.isReady = false
    note(failure)
    guard let outcome = failure.outcome else {
      // Headers that HPACK cannot encode are the request's fault, so do not count a failure against the endpoint.
      if failure.reason == .malformed(.unfitForHPACK), !failure.isSent { return reply(.headersTooLarge) }
      settleAttempt(status: 0)
      return reply(failure.error)
    }
    info.cause = failure.callCause(isToNode: attempt.isMesh)
    var input = retryInput(after: outcome)
    failure.describe(in: &input)
    input.isOfNetwork = info.cause?.isOfNetwork == true
    input.isThroughNode = isThroughNode
    if info.cause == .nodeUnreachable { lease.suspectNode() }
    if retryAtWorkload(input) { return }
    input.mayRepick = clusterOfLocalCall != nil && hasOtherEndpoint
    let decision = RetryDecision(input, random: &worker.random)
    if case .connect(let why) = failure.reason {
      if !why.isLocal {
        lease.report(.connectFailed, at: now)
        countForRelease(status: 0)
      }
      info.tlsFault = if case .tls(let fault, _) = why { fault } else { nil }
    } else if outcome != .notProcessed, decision != .reconnect {
      settleAttempt(status: 0)
    }
    if !isHopeless(failure), carryOut(decision, for: input) { return }
    var answer = localReply(for: failure)
    // The application has not seen the request, so the calling node can safely retry it on another endpoint.
    if peers.inbound != nil, caller.peer != nil, !caller.isInner, !failure.isSent {
      answer.fields.append((Names.notProcessed, Names.yes))
    }
    reply(answer)
  }

  private func note(_ failure: UpstreamFailure) {
    info.isNodeLost = failure.isNodeLost
    info.lacksExtendedConnect = failure == .noExtendedConnect
    info.upstreamCause = failure.cause
    info.transportFailure = failure.transportFailure
  }

  private func attemptTimedOut() {
    guard phase.isAttempting else { return }
    stopAwaitingAnswer()
    settleAttempt(status: 0)
    if tryAgain(after: .perTryTimeout) { return }
    reply(.perTryTimeout)
  }

  /// Gives up an attempt whose time is over. A short timeout may expire before its node counts as silent.
  func stopAwaitingAnswer() {
    if attempt.upstream?.isNodeLate == true { lease.suspectNode() }
    noteEndOfWait()
    dropUpstream()
  }

  /// Retries a call within this node by the destination workload's own policy, before the caller's policy applies. Returns whether it did.
  /// An unsent request is not retried here, because it is better tried on another endpoint at once.
  private func retryAtWorkload(_ failed: RetryInput) -> Bool {
    guard peers.inbound == nil, failed.isSent, let done = inboundAdmission?.retries, let policy = workloadRetryPolicy else {
      return false
    }
    var input = RetryInput(policy: policy, outcome: failed.outcome, method: head.method)
    input.retriesDone = done
    input.canReplayBody = failed.canReplayBody
    guard case .retry(let wait) = RetryDecision(input, random: &worker.random) else { return false }
    inboundAdmission?.retries += 1
    worker.counters.retries += 1
    info.cause = nil
    dropUpstream()
    phase.beginAttempt()
    pause(wait, then: .application)
    return true
  }

  /// Starts a retry if one is allowed; returns false if this attempt was the last.
  func tryAgain(after outcome: AttemptOutcome) -> Bool {
    let input = retryInput(after: outcome)
    return carryOut(RetryDecision(input, random: &worker.random), for: input)
  }

  /// Starts or schedules the next attempt that the decision asks for. Returns false if there is none, so that the caller must
  /// answer the request.
  private func carryOut(_ decision: RetryDecision, for input: RetryInput) -> Bool {
    switch decision {
    case .giveUp(let reason):
      if !input.isSent, waitForEndpoint(leaveAttempt: { leaveAttempt(after: input.outcome) }) { return true }
      if reason == .exhausted, retries.count > 0 { info.flags.insert(.upstreamRetryLimitExceeded) }
      return false
    case .reconnect:
      info.cause = nil
      retries.mustOpenNew = true
      undoAttempt(wakingOthers: true)
      beginAttempt()
    case .repick:
      retries.repicks += 1
      leaveAttempt(after: input.outcome)
      beginAttempt()
    case .move, .hedge:
      retries.moves += 1
      if decision == .hedge {
        worker.counters.retries += 1
        setAttemptAside()
      }
      leaveAttempt(after: input.outcome)
      beginAttempt()
    case .retry(let wait):
      retries.count += 1
      worker.counters.retries += 1
      leaveAttempt(after: input.outcome)
      if wait <= .milliseconds(1) { beginAttempt() } else { pause(wait, then: .retry) }
    }
    return true
  }

  private func leaveAttempt(after outcome: AttemptOutcome) {
    retries.failures = pastRequests.failures(adding: outcome)
    RequestEntry(exchange: self).count(retried: outcome)
    info.cause = nil
    settleAttempt(dropped: outcome)
    dropUpstream()
    if trace != nil { tracing.endAttemptSpan(after: outcome) }
    releaseAttempt()
    if peers.inbound == nil { leaveWorkload(after: outcome) }
    timers.perTry.cancel(on: worker.loop)
    timers.pause.cancel(on: worker.loop)
    phase.reconsider()
  }

  /// Detaches the upstream and ignores its further events.
  func dropUpstream() {
    stopWaiting()
    attempt.isReady = false
    let dropped = attempt.upstream.take()
    dropped?.cancel()
  }

  /// Tells the balancer how the endpoint did.
  func settleAttempt(status: Int) {
    lease.report(HostResult(status: status), at: now)
    if !phase.isResponding { countForRelease(status: status) }
  }

  /// Settles an attempt whose response is discarded for a retry. Attempts without a response have been settled already.
  private func settleAttempt(dropped outcome: AttemptOutcome) {
    switch outcome {
    // So have the rejections by a local workload, which have no upstream.
    case .response(let response) where attempt.upstream != nil:
      let status: Int = GRPCStatus.http(response.status, grpcStatus: isGRPC ? response.grpcStatus : nil)
      lease.report(HostResult(status: status), at: now)
      countForRelease(status: Int(response.status), grpcStatus: response.grpcStatus)
    case .notProcessed: countForRelease(status: 0)
    default: break
    }
  }

  /// Takes back an attempt that has not reached its endpoint, so that it counts against no limit.
  private func undoAttempt(wakingOthers: Bool) {
    retries.attempts -= 1
    lease.allowLastEndpointAgain()
    releaseAttempt(wakingOthers: wakingOthers)
  }

  private func releaseAttempt(wakingOthers: Bool = true) {
    if let limits = inboundAdmission?.limits {
      inboundAdmission?.releaseShare()
      if wakingOthers { worker.connectionQueues.wakeNext(of: limits.load) }
    }
    if info.uncountedStatus != 0 { countResponseForRelease() }
    lease.release(on: worker, wakingOthers: wakingOthers)
  }

  func stopWaiting() {
    queuePosition.queue?.remove(self)
    if pipeline?.pending != nil { pipeline?.cancel() }
  }

  // MARK: Local replies

  func reply(_ error: ProxyError) { reply(ProxyReply(error)) }

  /// Answers the request with a refusal.
  ///
  /// - Parameter point: where admission refused the request; nil if a filter did.
  func reply(_ refusal: Admission.Refusal, at point: EnforcementPoint.Kind?) {
    if filters?.takesReply ?? true, let unreached = pipeline?.filters?.startRest(on: worker), !unreached.isEmpty {
      openFilters().addUnreached(unreached)
    }
    managed?.gatewayResponse?.note(refusal, at: point)
    reply(ProxyReply(refusal))
  }

  /// Answers with a filter's refusal, in the place of any response that the filters still hold.
  func replaceResponse(with refusal: Admission.Refusal) {
    phase.reconsider()
    reply(refusal, at: nil)
  }

  /// Gives up a response whose place an internal redirect will take.
  private func dropResponse() {
    dropUpstream()
    cancelTimers()
    phase.reconsider()
  }

  /// Prepares for a local reply by discarding any response whose headers a filter still holds. Returns false if it is too late,
  /// so that the connection can only be closed.
  func makeWayForReply() -> Bool {
    if phase.isResponding, filters?.holdsResponse == true { phase.reconsider() }
    return !phase.hasResponse
  }

  /// Sends a local reply, at most once, cancelling any work in flight. The route's header changes apply, because browsers hide
  /// cross-origin errors that lack CORS headers.
  func reply(_ answer: ProxyReply) {
    guard phase.awaitsResponse, let client else { return }
    if let earlier = retries.earlier?.first, answer.isOfFailedAttempt { return resume(earlier) }
    dropEarlierAttempts()
    dropUpstream()
    managed?.buffer.cancel()
    worker.counters.localReplies += 1
    if countRefusal(answer.answer) || answer.isRefusal { info.cause = .refusedByMesh }
    info.status = answer.answer.status
    info.flags.formUnion(answer.answer.flags)
    info.details = answer.answer.details
    var answer = answer
    managed?.map(&answer)
    let close = answer.closes || mustCloseAfter || (!client.requestIsComplete && !caller.isHTTP2)
    var response = ResponseHead()
    let body = render(answer, into: &response)
    if let own = managed?.gatewayResponse, !answer.closes, own.redirects(response, isLocal: true) { return dropResponse() }
    if let filters, filters.takesReply {
      phase.beginResponse()
      info.closesAfter = close
      cancelTimers()
      return filters.reply(response, body: body)
    }
    send(&response, closing: close)
    info.responseBodyBytes = UInt64(body.count)
    if !body.isEmpty { body.withUnsafeBufferPointer { send(body: $0) } }
    sendEnd(trailers: nil, to: client)
    finish()
    client.exchangeEnded(keepAlive: !close)
  }

  private func render(_ answer: ProxyReply, into response: inout ResponseHead) -> [UInt8] {
    let body = answer.write(into: &response, isGRPC: isGRPC, answering: head.method) { headers in
      if answer.takesRouteChanges { applyResponseChanges(&headers) }
    }
    if !response.headers.contains(.server) { nameServer(&response.headers) }
    worker.addDate(to: &response.headers)
    if answer.answer.status >= 400, !hidesRequestID { tellRequestID(&response.headers) }
    grpc?.status = GRPCStatus.read(response.headers)
    if isFromNodeOfSite, let cause = info.cause ?? CallOutcome(status: info.status, flags: info.flags).failure {
      CauseField.write(cause, to: &response.headers)
    }
    info.notes?.answers(with: response.headers, at: now, isUpstreams: false)
    return body
  }

  /// Responds to bytes that cannot be parsed as a request. They are not routed or attributed to any service.
  ///
  /// - Parameter method: the refused request's method. HTTP/1 callers may omit it, because their connection ends with the response.
  func refuse(_ error: MessageError, answering method: HTTPMethod = .get, since began: Instant) {
    refuse(ProxyReply(error), answering: method, since: began)
  }

  func refuse(status: Int, details: String, since began: Instant) {
    let answer = LocalReply(status: UInt16(clamping: status), body: "", flags: .downstreamProtocolError, details: details)
    refuse(ProxyReply(answer, closes: true), answering: .get, since: began)
  }

  private func refuse(_ answer: ProxyReply, answering method: HTTPMethod, since began: Instant) {
    head = RequestHead(refused: method)
    reset(at: began)
    worker.counters.requestsRefused += 1
    manager = state.manager(of: caller)
    if manager.isPatched { managed = ManagedRequest(self) }
    reply(answer)
  }

  // MARK: Send the response

  // Every final response reaches the client by these functions: an upstream's, a plug-in's and the proxy's own.

  @inline(__always) func send(_ response: inout ResponseHead, closing: Bool) {
    if let managed { prepare(&response, by: managed) }
    if original.maySetLoginCookie { keepPrivate(&response) }
    if let builtins = routing.builtins {
      builtins.encode(&response, answering: head.method)
      info.notes?.response = response.headers
    }
    info.responseHeadBytes = UInt64(lend(&client) { $0?.respond(response, closing: closing) } ?? 0)
  }

  /// - Parameter closing: a filter has asked that the connection end with this response.
  func send(filtered response: inout ResponseHead, closing: Bool) {
    info.notes?.response = response.headers
    if closing { info.closesAfter = true }
    send(&response, closing: info.closesAfter)
  }

  private func prepare(_ response: inout ResponseHead, by managed: ManagedRequest) {
    if let page = managed.prepareResponse(&response) { BuiltinFilterChain.add(nextToClient: page, to: &routing.builtins) }
    if let compression = managed.compression { BuiltinFilterChain.add(nextToClient: compression, to: &routing.builtins) }
    info.notes?.response = response.headers
  }

  /// Keeps the response out of shared caches, because it may set the cookie of a login.
  func expectLoginCookie() { original.maySetLoginCookie = true }

  /// Runs after everything that can set caching headers: the application, routes, plug-ins and error pages.
  @inline(never) private func keepPrivate(_ response: inout ResponseHead) {
    PrivateResponse.restrict(&response.headers)
    if manager.patches.capitalisesResponses, !caller.isHTTP2 { response.headers.capitaliseNames() }
    info.notes?.response = response.headers
  }

  @inline(__always) func send(body bytes: UnsafeBufferPointer<UInt8>) {
    guard let builtins = routing.builtins else { return lend(&client) { $0?.write(bytes) } }
    info.responseBodyBytes -= UInt64(bytes.count)
    write(builtins.encode(bytes))
  }

  @inline(__always) private func sendEnd(trailers: HeaderBlock?, to client: any Downstream) {
    guard let builtins = routing.builtins else { return client.end(trailers: trailers) }
    var trailers = trailers
    write(builtins.endResponse(trailers: &trailers))
    if managed?.compression?.hasFailed == true { client.abort() } else { client.end(trailers: trailers) }
  }

  private func write(_ encoded: [UInt8]) {
    info.responseBodyBytes += UInt64(encoded.count)
    if !encoded.isEmpty { encoded.withUnsafeBufferPointer { client?.write($0) } }
  }

  // MARK: Timers

  // As in Envoy, both time limits start when the request has ended, so an upload or a stream may take its time.

  func cancelTimers(keepingTotal: Bool = false) {
    if !keepingTotal { timers.total.cancel(on: worker.loop) }
    timers.perTry.cancel(on: worker.loop)
    timers.pause.cancel(on: worker.loop)
    lease.endWait()
  }

  func pause(_ duration: Duration, then: Pause) {
    timers.afterPause = then
    timers.pause = worker.loop.schedule(after: duration, self)
  }

  func timerFired(_ token: TimerToken) {
    guard !phase.isIdle else { return }
    switch token {
    case timers.pause:
      timers.pause = .none
      switch timers.afterPause {
      case .fault: afterDelay()
      case .retry: beginAttempt()
      case .application: connectToApplication()
      case .endpoint:
        info.hasWaitedOnPurpose = true
        lease.endWait()
        beginAttempt()
      }
    case timers.total:
      timers.total = .none
      timedOut(.requestTimeout)
    case timers.perTry:
      timers.perTry = .none
      attemptTimedOut()
    default: break
    }
    client?.flush()
  }

  /// Whether the request is complete. Bytes that follow an upgrade request are not part of it.
  private var requestHasEnded: Bool { body.hasEnded || head.wantsUpgrade }

  var callersTimeLimit: Duration? {
    head.headers.value(.grpcTimeout).flatMap { RequestTimeouts.grpcTimeout(head.headers.copy($0).span) }
  }

  /// Sets the response timeout: the route's, capped by a gRPC caller's deadline. An injected delay is over by now and does not count.
  private func limitTime() {
    let callerLimit = isGRPC ? callersTimeLimit : nil
    let limit = routing.overrides?.timeout ?? routing.facts.timeout
    guard let total = RequestTimeouts.total(route: limit, caller: callerLimit) else { return }
    grpc?.isCallersDeadline = total == callerLimit
    timers.timeLimit = total
    if requestHasEnded { armTotalTimer() }
  }

  /// Starts the response timers once the client has sent the whole request.
  private func awaitAnswer() {
    armTotalTimer()
    // A caller's per-try timeout must not interrupt the workload's own admission.
    if peers.inbound != nil, inboundAdmission?.hasPassed != true { return }
    if phase.isAttempting, queuePosition.queue == nil || queuePosition.isWoken { armPerTryTimer() }
  }

  private func armTotalTimer() {
    guard let timeLimit = timers.timeLimit, timers.total == .none else { return }
    timers.deadline = now + timeLimit
    timers.total = worker.loop.schedule(at: timers.deadline, self)
  }

  /// Arms the timer of an attempt that begins after the request's end; otherwise `awaitAnswer` does it.
  func armPerTryTimer() {
    guard requestHasEnded, timers.perTry == .none, let limit = perTryTimeout else { return }
    timers.perTry = worker.loop.schedule(after: limit, self)
  }

  /// The timeout of one attempt; nil if there is none, or if it is not shorter than the overall timeout.
  var perTryTimeout: Duration? {
    guard let limit = routing.overrides?.perTryTimeout ?? routing.facts.perTryTimeout, limit > .zero else { return nil }
    if let total = routing.overrides?.timeout ?? routing.facts.timeout, total > .zero, limit >= total { return nil }
    return limit
  }

  /// Whether the client is sending the request body below the minimum rate, without upstream backpressure as the cause.
  var bodyIsTooSlow: Bool {
    let elapsed = now - info.began
    guard elapsed > OverloadLimits.bodyGrace, (attempt.upstream?.pendingOutput ?? 0) < ProxyLimits.outputLowWater else {
      return false
    }
    return Double(info.requestBodyBytes) < elapsed.inSeconds * OverloadLimits.bodyBytesPerSecondMin
  }

  /// Sends the response timeout to the server in a request header.
  private func announceTimeLimit() {
    if manager.defaults.headers.leavesOutDebug || routing.omitted.contains(.expectedTimeout) { return }
    var limit = perTryTimeout
    if let timeLimit = timers.timeLimit {
      let left = timers.deadline == .distantFuture ? timeLimit : timers.deadline - now
      limit = min(limit ?? left, left)
    }
    // Zero would mean without limit.
    if let limit { head.headers.set(Names.expectedTimeout, number: max(1, milliseconds(limit))) }
  }

  /// Ends a response in flight on a proxy timeout. A gRPC client gets a status, if trailers can follow what was sent.
  func cutLateResponse() {
    guard let grpc, phase.isResponding else { return cutResponse() }
    guard grpc.isSettledLater, grpc.responseMessages.isBetweenMessages, !info.hasLength, client?.pendingOutput == 0 else {
      return cutResponse(with: .cancel)
    }
    dropUpstream()
    // A timeout of a long-lived stream does not count against its endpoint.
    self.grpc?.isSettledLater = false
    var trailers = HeaderBlock()
    trailers.set(Names.grpcStatus, number: UInt64(GRPCStatus.deadlineExceeded))
    trailers.add(Names.grpcMessage, "stream timeout")
    endResponse(trailers: trailers)
  }

  // MARK: End

  /// Ends the exchange. The connection is told separately whether it may go on.
  func finish() {
    guard phase.end() else { return }
    dropEarlierAttempts()
    cancelTimers()
    stopWaiting()
    releaseAttempt()
    if let filters = filters.take() { filters.close() }
    record()
    if managed != nil { managed.take()?.end() }
    if inboundAdmission != nil {
      inboundAdmission?.end()
      inboundAdmission = nil
    }
    // Free a long body now, because the connection may stay idle for a long time.
    if body.place != nil {
      body.replay = []
      body.place = nil
    }
  }

  /// Counts the ended request in the metrics of both sides that are on this node, and ends its trace and writes its log.
  private func record() {
    var finished = FinishedRequest(
      status: info.status, isGRPC: isGRPC, grpcStatus: grpc?.status, flags: info.flags, duration: now - info.began, ended: now,
      requestBytes: UInt64(head.receivedBytes) + info.requestBodyBytes,
      responseBytes: info.responseHeadBytes + info.responseBodyBytes,
      requestMessages: grpc?.requestMessages.count ?? 0, responseMessages: grpc?.responseMessages.count ?? 0,
      traceID: tracing.traceID, cause: info.cause)
    if info.status == 0 || now.nanoseconds &- info.began.nanoseconds >= PastRequestLimits.slowerThanUsualNanoseconds {
      explainTime(of: &finished)
    }
    if peers.sourceLocal != nil {
      let flow = worker.telemetry.record(sourceHop, state, finished) { ExchangeAttributes(self) }
      RequestEntry(exchange: self).count(flow, finished.result, nanoseconds: finished.waitNanoseconds)
    }
    let isShown = trace != nil || state.isLogging || inboundAdmission?.span != nil
    if isShown { original.target = LoggedCredentials.mask(in: self) }
    // Record the server-side metrics if the destination workload is on this node.
    if let target = inboundAdmission?.target ?? peers.inbound {
      countAtWorkload(target, finished)
    }
    if let trace {
      self.trace = nil
      tracing.endTrace(trace, finished)
    }
    if state.isLogging { writeLog() }
    pastRequests.tailSample(isTraced: finished.traceID != nil)
  }
}
