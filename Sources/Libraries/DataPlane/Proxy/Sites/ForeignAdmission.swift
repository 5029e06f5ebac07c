import SnapshotModel
import Traffic

/// Restricts callers from other trust domains to the exported ports, however they arrive.
enum ForeignAdmission {
  /// The rejection, if any. Also nil if the workload has just left, since the caller is then told to retry elsewhere.
  static func refusal(of caller: DownstreamConnectionInfo, in state: ServingState) -> ForeignRefusal? {
    guard let peer = caller.peer, let identity = caller.identity else { return .notExported }
    guard let target = peer.target(in: state) else {
      return peer.serverName.isEmpty || state.serves(serverName: peer.serverName) ? .notExported : nil
    }
    guard state.snapshot.localWorkloads[target.localWorkload].exportedPorts.contains(target.port) else { return .notExported }
    return identity.isGuest && state.policies(at: target)?.name(guest: identity) != true ? .guestNotNamed : nil
  }

  /// Ends the connections that a new state no longer admits, and moves cross-site calls onto the current paths.
  static func recheck(on worker: Worker, after old: ServingState) {
    let state: ServingState = worker.state
    for connection in Array(worker.connections.all) where connection.caller.peer?.isForeign == true {
      let caller: DownstreamConnectionInfo = connection.caller
      let isShutOut: Bool = refusal(of: caller, in: old) == nil && refusal(of: caller, in: state) != nil
      if isShutOut || caller.tls.flatMap({ state.foreign?.admit($0) }) != true { connection.close() }
    }
    for connection in worker.http2Upstreams.all { recheck(connection, in: state) }
  }

  /// Skips a connection that is still in its handshake; it is checked again when that completes.
  static func recheck(_ connection: HTTP2UpstreamConnection, in state: ServingState) {
    guard let route = connection.route, let session = connection.tls else { return }
    if state.foreign?.admit(session) != true {
      connection.shutDown()
    } else {
      connection.follow(state.foreign?.pathStatus(of: route))
    }
  }
}
