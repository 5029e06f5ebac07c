import HTTPCodec
import Networking
import Primitives
import SnapshotModel
import Telemetry
import Traffic

// An opaque connection as the subject of its admission pipeline.
extension TCPForwarding: ConnectionSubject {
  var downstream: DownstreamConnectionInfo? { caller }
  var sourceLocal: Int? { routeInput.sourceLocal }
  var serverName: [UInt8]? { routeInput.request.serverName }

  /// Evaluates the gateway's policies, which run before routing.
  func passGateway() {
    if let gateway = caller.gateway(in: state), !admit(atGateway: gateway, by: policies(atGateway: gateway)) { return }
    start()
  }

  /// False when the workload has refused the connection, or a step has paused it.
  func enter(_ target: InboundTarget, by addressed: AddressedCall? = nil) -> Bool {
    leaveWorkload()
    return admit(to: isFlow ? target.overUDP : target, by: addressed)
  }

  /// Connects to an endpoint that is no workload of this node, or to the address that the client has asked for.
  func connectOutside() {
    guard let cluster, let clusterIndex else { return refuse(.noCluster) }
    guard admitToEgress() else { return }
    if let endpoint { return connect(EndpointAddress(endpoint, in: clusterIndex, source: routeInput.sourceLocal, state)) }
    guard countConnection(to: cluster) else { return refuse(.overflow) }
    let original = originalDestination(in: cluster)
    var target = EndpointAddress(original.host, original.port)
    target.security = UpstreamSecurity(
      cluster.tls, host: cluster.host.hasPrefix("*") ? original.host : cluster.host, source: routeInput.sourceLocal, state)
    if original.host.isEmpty { connectFailed(.dns) } else { connect(target) }
  }

  /// Whether the connection bypasses the mesh: no service has its destination, and no policy or filter applies.
  var isNoneOfTheMesh: Bool {
    guard case .passthrough = plan, !isListening, let local = routeInput.sourceLocal else { return false }
    let isFiltered = state.filters.map { $0.isPatched[local].asClient || !$0.byWorkload[local].isEmpty } ?? false
    return !isFiltered && state.admitsAnyServer(table: snapshot.localWorkloads[local].outbound)
  }

  private func originalDestination(in cluster: Cluster) -> OriginalDestination {
    var original = OriginalDestination(of: routeInput.request, in: cluster, isAtGateway: routeInput.way != .mesh)
    if cluster.service == nil { original.host = state.outsideHost(original.host, seenBy: routeInput.sourceLocal) }
    return original
  }

  /// Runs the egress policies, unless they have already admitted this address. False if they refuse or pause the connection.
  private func admitToEgress() -> Bool {
    guard state.egressPolicies != nil, let address = egressAddress else { return true }
    if let egress, egress.hasPassed, egress.leads(to: address.host, address.port) { return true }
    egress = EgressAdmission(to: address.service, at: address.host, address.port, in: state)
    guard let egress else { return true }
    guard admit(to: egress) else { return false }
    egress.hasPassed = true
    return true
  }

  func send(_ check: PendingCheck) {
    // The connect timeout starts only after the authorizer has responded.
    timer.cancel(on: worker.loop)
    check.send(about: self, nil)
  }

  func admitted(at point: EnforcementPoint.Kind) {
    switch point {
    case .gateway, .outbound, .route: start()
    case .workload: connectToApplication()
    case .egress(let egress):
      egress.hasPassed = true
      connectOutside()
    }
  }

  func refused(by refusal: Admission.Refusal, at point: EnforcementPoint.Kind) {
    let reason = Refusal(refusal)
    if reason == .denied || reason == .deniedUnlessHTTP { termination = refusal.answer.details }
    flags.formUnion(refusal.answer.flags.intersection(.unauthorizedExternalService))
    self.refusal = reason
    if reason == .denied, mayGetRequestAfterDenial { uncountedDenial = RefusedCall.Reason(ofAdmission: refusal.answer) }
    // Treat an overflow as a failed connect, so that another endpoint is tried.
    if endpoint != nil, reason == .overflow { connectFailed(.refused) } else { refuse(reason) }
  }

  func recordCall(atGateway gateway: Int, isRefused: Bool) {
    worker.calls.note(connection: worker.calls.entrance(at: gateway, from: caller, .tcp, state), isRefused: isRefused)
  }

  // MARK: At a workload of this node

  func leaveWorkload() {
    pipeline?.cancel()
    let limits = inboundAdmission?.limits
    endInboundAdmission()
    worker.connectionQueues.wakeNext(of: limits?.load)
  }

  /// Connects to an application of this node that was called by an address outside the mesh.
  func pass(into application: AddressedApplication, by outside: EndpointAddress, to address: SocketAddress) {
    if enter(application.target, by: AddressedCall(application, endpoint?.key, outside, to: address)) { callApplication() }
  }

  /// Connects once the workload has admitted the connection.
  func connectToApplication() {
    guard let inboundAdmission else { return }
    // Otherwise the connection came by an address outside the mesh that belongs to the application (see `pass(into:by:to:)`).
    let isRoutedToWorkload: Bool = cluster == nil || endpoint?.isLocal == true
    if isRoutedToWorkload {
      var place = EndpointAddress(inboundAdmission, for: caller, in: state)
      if let clusterIndex {
        place.originateTLS(ifAskedBy: clusterIndex, source: routeInput.sourceLocal, at: inboundAdmission.target, state)
      }
      connect(place)
    } else {
      limitConnecting()
      callApplication()
    }
  }

  private func callApplication() {
    guard let inboundAdmission else { return }
    if let call = inboundAdmission.addressed, !call.isUsual { return callEnd(call.place, to: call.address) }
    let place = EndpointAddress(inboundAdmission, in: state)
    guard let address = SocketAddress(endpoint: place.host, port: place.port) else { return connectFailed(.unreachable) }
    callEnd(place, to: address)
  }

  /// Counts a connection that a workload has refused or that did not reach it, before another endpoint is tried.
  func countFailedAttemptAtWorkload() {
    guard let workloadHop else { return }
    let refusal = inboundAdmission?.refusal ?? []
    let flags = refusal.isEmpty ? .upstreamConnectionFailure : refusal
    let events = TCPEvents(flags: flags, opened: 1, closed: 1, sent: 0, received: 0)
    worker.telemetry.record(workloadHop, state, events) { ConnectionAttributes(self) }
    noteAtWorkload(workloadHop)
  }

  /// Records the call for `mesh-node policy`.
  func noteAtWorkload(_ hop: Hop) {
    guard let inbound = inboundAdmission else { return }
    let flow = worker.telemetry.flow(hop, state)
    worker.calls.note(
      connection: CallRecord.Entrance(flow, port: inbound.target.port, .tcp), from: hop.isSecure ? .zero : caller.plainSource,
      isRefused: inbound.isDenied)
  }

  /// The workload's side for metrics, where that is one of this node.
  var workloadHop: Hop? {
    if let inboundAdmission { return inboundAdmission.target.hop(from: routeInput.source, caller, in: state) }
    guard case .inbound(let target) = routeInput.way else { return nil }
    return target.hop(from: routeInput.source, caller, in: state)
  }
}

extension TCPForwarding: OpenStream {
  /// The termination details for a connection that cannot go on in the worker's latest state; nil when it can.
  func reasonToEnd(in new: ServingState) -> String? {
    if let inboundAdmission, inboundAdmission.localWorkload(in: new) == nil {
      return new.endings.detached.contains(inboundAdmission.workloadKey(in: state)) ? nil : "workload_left"
    }
    if !new.endings.down.isEmpty, !caller.callsWorkload, let endpoint, let service = cluster?.service,
      new.endings.isDown(endpoint.key, inService: snapshot.services[service].name)
    {
      return "endpoint_unhealthy"
    }
    return carriesHTTP ? nil : Reauthorization.refusal(of: self, in: new)?.answer.details
  }

  var openRequest: RequestHead? { nil }
  var requestAtGateway: RequestHead? { nil }
  var hasPassedGateway: Bool { true }
  var isLongLived: Bool { true }

  var egressAddress: (service: Int, host: String, port: UInt16)? {
    guard endpoint?.mesh == nil, let cluster, let service = cluster.service else { return nil }
    if let endpoint { return (service, endpoint.address, endpoint.port) }
    let original = originalDestination(in: cluster)
    return (service, original.host, original.port)
  }

  func policies(atGateway index: Int) -> InboundPolicies? { state.gatewayPolicies[index] }
}
