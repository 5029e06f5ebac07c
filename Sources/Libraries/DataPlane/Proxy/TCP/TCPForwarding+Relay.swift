import Networking
import Primitives
import SnapshotModel
import Telemetry

/// From the moment both ends are there.
extension TCPForwarding {
  func startRelay(to end: any TCPEnd) {
    phase = .relaying
    count(opened: 1)
    wasOpened = true
    if let limit = limit(\.maxConnectionDuration) {
      durationTimer = worker.loop.schedule(after: limit, self)
    }
    client.accept()
    client.resetOnCrash()
    end.resetOnCrash()
    let filters = worker.state.filters == nil ? nil : ConnectionFilters(self, to: end)
    let relay = TCPRelay(client: filters?.client ?? client, server: filters?.server ?? end, worker: worker, observer: self)
    self.relay = relay
    let heard = heard, answered = answered
    self.heard = []
    self.answered = []
    // Before TLS where there is any; on the way to another node it is the first of what the application gets.
    relay.start(preamble: end is SocketEnd ? [] : proxyHeader, heard: heard, answered: answered)
  }

  /// The PROXY header, for a server that asks for it (DestinationRule `proxyProtocol`), or for a mesh port.
  var proxyHeader: [UInt8] {
    if routeInput.isAutoPassthrough, let mesh = endpoint?.mesh { return AutoPassthrough.header(for: mesh) }
    return cluster?.proxyProtocol.map { caller.proxyHeader($0) } ?? []
  }

  func relayMoved() {
    lastMoved = now
    if reportTimer == .none { reportTimer = worker.loop.schedule(after: reportInterval, self) }
  }

  func relayEnded(_ ending: TCPRelay.Ending) {
    switch ending {
    case .finished: break
    case .clientFailed: flags.insert(.downstreamConnectionTermination)
    case .serverFailed: noteServerFailure()
    }
    if bytesFromServer == 0, !isFlow, !flags.contains(.upstreamRemoteReset) { noteSilentServer() }
    finish()
  }

  /// A server may well end a connection that has long been unused, and a client may send without expecting an answer.
  private func noteSilentServer() {
    let hasWaited = now - lastMoved >= .milliseconds(CallOutcome.abandonedAfterMilliseconds)
    guard relay?.hasServerEndedFirst == true else {
      if bytesFromClient > 0, hasWaited { cause = .callerLeft }
      return
    }
    guard bytesFromClient > 0 || !hasWaited else { return }
    cause = .closed
    countLateFailure()
  }

  /// Many servers end a whole session with a reset, as PostgreSQL does with TLS. So a server that has answered has not failed.
  func noteServerFailure() {
    let ofTunnel = (server as? UpstreamTunnel)?.cause
    guard bytesFromServer == 0 || isFlow || ofTunnel == .nodeLost || ofTunnel == .endedByNode else { return }
    flags.insert(.upstreamRemoteReset)
    if isFlow { flowFailed() }
    if ofTunnel == .nodeLost { cause = .nodeLost }
    countLateFailure()
  }

  /// The connection was counted when it opened, since it may last for days.
  private func countLateFailure() {
    if let side = endpoint?.side { cluster?.release?.count(side, .failure) }
  }
}
