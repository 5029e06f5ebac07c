import Primitives
import Telemetry
import Traffic

extension TCPForwarding {
  /// Why a connection is not forwarded.
  enum Refusal {
    /// Denied as opaque TCP by a workload whose policies might still allow some HTTP requests.
    case deniedUnlessHTTP
    case denied, noRoute, noCluster, blackHole, noEndpoint, overflow, overload, connectFailed

    /// Nil if the cause is to be taken from the last attempt.
    var cause: CallCause? {
      switch self {
      case .deniedUnlessHTTP, .denied, .noRoute, .blackHole: .refusedByMesh
      case .noCluster: .missingDestination
      case .noEndpoint: .noEndpoint
      case .overflow: .overflow
      case .overload: .overload
      case .connectFailed: nil
      }
    }

    /// The reason for an admission step's refusal.
    init(_ refusal: Admission.Refusal) {
      if refusal.answer.flags.contains(.upstreamOverflow) {
        self = .overflow
      } else {
        self = refusal.mayAdmitRequests ? .deniedUnlessHTTP : .denied
      }
    }
  }

  /// Closes the client's side; no server has got a byte.
  func refuse(_ refusal: Refusal) {
    guard !mayStillSpeakHTTP(refusal) else { return }
    switch refusal {
    case .denied, .deniedUnlessHTTP, .blackHole: break
    case .noRoute: flags.insert(.noRouteFound)
    case .noCluster: flags.insert(.noClusterFound)
    case .noEndpoint: flags.insert(.noHealthyUpstream)
    case .overflow: flags.insert(.upstreamOverflow)
    case .overload: flags.insert(.overloadManager)
    case .connectFailed: flags.insert(lastFailure == .outOfFiles ? .overloadManager : .upstreamConnectionFailure)
    }
    cause = refusal.cause ?? cause
    if cause == .noEndpoint, cluster?.hasNoAddress == true { cause = .dns }
    if let authority = routeInput.authority, client.awaitsAnswer {
      var answer = tunnelRefusal(refusal, of: authority)
      if caller.peer?.isForeign == false { answer.cause = cause }
      self.answer = answer
      client.refuse(answer)
    }
    client.close(abortively: false)
    finish()
  }

  var ends: CallEnds {
    var ends = CallEnds(downstream: caller, source: routeInput.source, target: inboundAdmission?.target, service: calledService)
    if case .inbound(let target) = routeInput.way { ends.target = ends.target ?? target }
    ends.host = routeInput.request.serverName ?? routeInput.request.host
    return ends
  }

  var unexportedService: UnexportedService? {
    UnexportedService(routeInput.request.host, port: routeInput.request.port, snapshot)
  }

  func tunnelRefusal(_ refusal: Refusal, of authority: [UInt8]) -> TunnelRefusal {
    guard refusal == .noRoute, let reply = unexportedService?.reply else {
      return TunnelRefusal(refusal, of: authority, after: lastFailure)
    }
    return TunnelRefusal(reply)
  }

  /// Counts the refusals that are final only when the connection ends without a request. `AdmissionPipeline.record` counts the others.
  func countRefusal() {
    if refusal == .deniedUnlessHTTP {
      worker.refusals.count(.denied, termination, ends, in: state)
    } else if let uncountedDenial {
      worker.refusals.count(uncountedDenial, termination, ends, in: state)
    } else if plan == .blackHole || flags.contains(.noRouteFound) {
      worker.refusals.count(
        plan == .blackHole ? .registryOnly : .noRoute, "TCP port \(routeInput.request.port)", ends, in: state)
    }
  }
}

/// The response to a failed CONNECT (as in ztunnel: 401 for a policy denial, 503 for an unreachable destination).
struct TunnelRefusal {
  var status: UInt16
  /// `%RESPONSE_CODE_DETAILS%`
  var details: String
  /// A human-readable explanation.
  var text: String
  /// Set if the caller is another node.
  var cause: CallCause?

  init(_ reply: LocalReply) {
    status = reply.status
    details = reply.details
    text = reply.body + "\n"
  }

  /// - Parameters:
  ///   - target: the authority of the CONNECT.
  ///   - failure: why the last attempt to connect failed.
  init(_ refusal: TCPForwarding.Refusal, of target: [UInt8], after failure: ProxyError.ConnectFailure?) {
    let reason: String
    switch refusal {
    case .denied, .deniedUnlessHTTP:
      status = 401
      details = "rbac_access_denied"
      reason = "access denied"
    case .noRoute:
      status = 404
      details = "route_not_found"
      reason = "the mesh has no service of this name and port"
    case .noCluster:
      status = 503
      details = "cluster_not_found"
      reason = "the rule for it leads to a destination that does not exist"
    case .blackHole:
      status = 502
      details = "direct_response"
      reason = "no service of the mesh, and outboundTrafficPolicy lets nobody call others"
    case .noEndpoint:
      status = 503
      details = "no_healthy_upstream"
      reason = LocalReply(.noHealthyUpstream).body
    case .overflow:
      status = 503
      details = "overflow"
      reason = LocalReply(.overflow).body
    case .overload:
      status = 503
      details = "overload"
      reason = LocalReply(.overloaded).body
    case .connectFailed:
      status = 503
      details = "remote_connection_failure"
      reason = LocalReply(.connectFailed(failure ?? .unreachable)).body
    }
    text = "\(String(decoding: target, as: UTF8.self)): \(reason)\n"
  }
}
