import Primitives
import SnapshotModel
import Traffic

// What a request holds, and how it pays during a shortage.
extension Exchange {
  /// The service of the current or last request; nil if that had none, or has not been routed.
  var calledHolder: Holder? {
    if let target = peers.inbound { return .service(snapshot.party(ofLocal: target.localWorkload, service: target.service)) }
    var cluster: ClusterIndex? = routing.cluster
    if cluster == nil, case .forward(let routed, _) = routing.plan.outcome { cluster = routed }
    guard let cluster, snapshot.clusters.indices.contains(cluster), let service = snapshot.clusters[cluster].service else {
      return nil
    }
    return .service(snapshot.party(ofService: service))
  }

  /// A call that is for no service goes on the account of the workload or gateway that makes it.
  var holder: Holder { calledHolder ?? .service(snapshot.party(ofLocal: caller.port.localWorkload, service: nil)) }

  /// The request without its client's side, which adds its own connection and bytes.
  func holding(in census: Census, end: @escaping () -> Void) -> Holding {
    let responseMoved: Instant = info.responseMoved == .distantFuture ? .zero : info.responseMoved
    let isTrickling: Bool = !phase.isIdle && client?.requestIsComplete == false && !caller.isHTTP2 && bodyIsTooSlow
    var holding = Holding(
      holder: holder, use: isTrickling ? .trickling : .call, standstill: now - max(info.began, body.movedAt, responseMoved),
      age: now - info.began, connections: 0, files: pipeline?.pending == nil ? 0 : 1, end: end)
    guard let upstream = attempt.upstream else { return holding }
    holding.isAnswered = responseMoved != .zero && upstream.pendingOutput == 0 && client?.pendingOutput == 0
    holding.queuedBytes = upstream.pendingOutput + upstream.heldBytes
    if let own = upstream as? HTTP1Upstream {
      holding.files = 1
      holding.queuedBytes += census.unsentBytes(on: own.stream.descriptor) + census.unreadBytes(on: own.stream.descriptor)
    }
    return holding
  }

  /// Answers 503 if the request's service may not begin another call. Returns whether it did.
  @inline(never) func refuseForShortage() -> Bool {
    if worker.shedder.admits(callFor: holder, of: caller) { return false }
    // An HTTP/2 client is sent away only if that frees a connection, and costs no other call anything.
    let stream = client as? HTTP2Downstream
    if let stream, !caller.port.isMeshInbound, stream.connection.requestsUnderWay == 1, worker.shedder.isCrowded(by: caller) {
      stream.drainConnection()
    }
    reply(ProxyReply(.overloaded, closes: true))
    return true
  }

  /// Ends the request to free what it holds: with 503 if its response has not begun, and otherwise with a reset.
  func shed() {
    // A socket that is closed in order keeps its unsent bytes in the kernel.
    if let own = attempt.upstream as? HTTP1Upstream { own.stream.resetOnClose() }
    if !phase.isIdle, makeWayForReply() { return reply(ProxyReply(.overloaded, closes: true)) }
    let client = client
    if !phase.isIdle {
      noteShedding()
      dropUpstream()
      finish()
    }
    client?.drop()
  }

  func noteShedding() {
    info.flags.insert(.overloadManager)
    info.details = OverloadLimits.droppedDetails
  }
}
