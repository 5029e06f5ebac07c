import Networking
import Primitives
import SnapshotModel
import Telemetry
import Traffic

// The time limits of an opaque connection.
extension TCPForwarding {
  func timerFired(_ token: TimerToken) {
    switch token {
    case reportTimer:
      reportTimer = .none
      if !carriesHTTP { report() }
    case detectionTimer:
      detectionTimer = .none
      phase == .peeking ? endPeeking(serverName: []) : detectionTimedOut()
    case waitTimer:
      stopWaitingForEndpoint()
      beginAgain()
    case durationTimer:
      durationTimer = .none
      flags.insert(.durationTimeout)
      termination = "max_connection_duration"
      close()
    case timer:
      timer = .none
      switch phase {
      case .peeking:
        termination = "client_hello_timeout"
        close()
      case .awaiting:
        termination = "no_request"
        close()
      case .connecting: if let pendingRefusal { refuse(pendingRefusal) } else { connectFailed(.timedOut) }
      case .listening, .relaying: checkIdle()
      case .closed: break
      }
    default: break
    }
  }

  private var idleLimit: Duration? {
    let limit = patchedIdleLimit ?? limit(\.tcpIdleTimeout) ?? .zero
    return limit > .zero ? limit : nil
  }

  /// `idle_timeout` of a patch of `tcp_proxy`, at the client's listener or at the workload's.
  private var patchedIdleLimit: Duration? {
    guard let managers = state.managers else { return nil }
    var passed = [inboundAdmission.flatMap { $0.target.isNew ? nil : managers.manager(at: $0.target, isTLS: true) }]
    if caller.port.isGateway {
      passed.append(managers.manager(of: caller, in: state))
    } else if let local = routeInput.sourceLocal {
      passed.append(managers.manager(from: local, toPort: routeInput.request.port))
    }
    let written = passed.compactMap { $0?.patches.tcpIdleTimeout }
    return written.filter { $0 > .zero }.min() ?? written.first
  }

  /// The cluster's setting or that of the application of this node, whichever is shorter.
  func limit(_ setting: (ConnectionPoolPolicy) -> Duration?) -> Duration? {
    let written = [cluster?.connectionPool, inboundAdmission?.limits?.pool].compactMap { $0.flatMap(setting) }
    return written.filter { $0 > .zero }.min() ?? written.first
  }

  func armIdleTimer() {
    if !isFlow { timer = worker.loop.schedule(at: lastMoved + (idleLimit ?? ProxyLimits.idleBeforeKeepAlive), self) }
  }

  /// Without a limit, the kernel finds out whether both ends are still there. Short connections are spared the system calls.
  private func checkIdle() {
    guard now - lastMoved >= idleLimit ?? ProxyLimits.idleBeforeKeepAlive else { return armIdleTimer() }
    guard idleLimit != nil else {
      client.startKeepAlive()
      return server?.startKeepAlive() ?? ()
    }
    termination = "idle_timeout"
    cause = .idleTimeout
    close()
  }

  var backlogs: [Backlog] {
    let fromServer: Int? = (server as? UpstreamTunnel).flatMap { $0.isPaused ? $0.heldBytes : nil }
    let fromClient: Int? = (client as? TunnelEnd).flatMap { $0.isBroken ? $0.heldBytes : nil }
    guard let held = fromServer ?? fromClient else { return [] }
    return [Backlog(standstill: now - lastMoved, age: now - began, heldBytes: held, drop: dropForMemory)]
  }

  func dropForMemory() {
    flags.insert(.overloadManager)
    termination = OverloadLimits.droppedDetails
    close()
  }

  func cancel(_ token: inout TimerToken) {
    if token != .none { worker.loop.cancel(token) }
    token = .none
  }
}
