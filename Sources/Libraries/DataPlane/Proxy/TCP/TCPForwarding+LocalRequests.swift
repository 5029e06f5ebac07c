import Networking
import Primitives
import SnapshotModel

// A TCP route may carry HTTP to a workload. Another node finds those requests in the connection, and applies the workload's policies
// to each. So the caller's own node does the same, and serves them as if another node had sent them.
extension TCPForwarding {
  /// Whether to look for HTTP requests to this port. Originated TLS or a PROXY header would hide them, on any node.
  func mayCarryRequests(to target: InboundTarget) -> Bool {
    guard !isFlow, let cluster, !cluster.tls.originates, cluster.proxyProtocol == nil else { return false }
    return target.declared == .auto || target.declared.isHTTP
  }

  /// Leaves the workload's side to the HTTP server. From here on, this connection is only the caller's side.
  func carryRequests(to target: InboundTarget) {
    stopListening()
    leaveWorkload()
    server.take()?.close(abortively: true)
    answered = []
    refusal = nil
    pendingRefusal = nil
    uncountedDenial = nil
    termination = ""
    guard let inner = callerAtMeshPort(of: target), let near = connectToHTTPServer(as: inner) else { return close() }
    server = near
    if phase == .connecting { connected(near) } else { startRelay(to: near) }
  }

  /// The calling workload, as another node would know it from its certificate.
  private func callerAtMeshPort(of target: InboundTarget) -> DownstreamConnectionInfo? {
    guard let local = routeInput.sourceLocal, let port = worker.listeners.meshPort else { return nil }
    let source = snapshot.localWorkloads[local]
    let address = SocketAddress(endpoint: source.address, port: caller.address.port ?? 0) ?? port.address
    let inner = DownstreamConnectionInfo(address, connectedTo: port.address, isTLS: true, on: port)
    inner.peer = MeshPeer(
      identity: source.identity, serverName: (target.isNew ? worker.state : state).inboundName(of: target),
      certificateHash: state.certificateHash(ofLocal: local) ?? "", isForeign: false)
    inner.isInner = true
    inner.sourceKey = Array(snapshot.workloads[source.workload].key.utf8)
    return inner
  }
}
