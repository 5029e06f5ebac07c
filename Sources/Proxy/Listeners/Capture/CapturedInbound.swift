import Networking
import Primitives
import SnapshotModel
import Traffic

// Connections to a workload's own port that TPROXY has delivered. Nodes come by the mesh port, so these callers have no identity.
extension Worker {
  func serveCapturedInbound(_ socket: consuming Socket, from peer: SocketAddress, on port: ListeningPort) {
    guard let original = socket.localAddress else { return }
    let caller = DownstreamConnectionInfo(peer, connectedTo: original, isTLS: false, on: port)
    guard let target = state.capturedTarget(of: caller),
      state.policies[target.localWorkload]?.demandsMutualTLS(onPort: target.port) != true
    else {
      counters.connectionsRefused += 1
      return socket.resetOnClose()
    }
    let request = TCPRequest(host: [], port: target.port)
    let input = TCPRouteInput(way: .inbound(target), request: request, source: nil, sourceLocal: nil)
    forward(ByteStream(socket), from: caller, for: input)
  }
}

extension ServingState {
  func capturedTarget(of caller: DownstreamConnectionInfo) -> InboundTarget? {
    guard let port = caller.localAddress.port, let listening = caller.port.address.ip else { return nil }
    if caller.port.isInContainer { return inboundTargets.at(.ip(listening, port: port)) }
    return inboundTargets.at(caller.localAddress) ?? inboundTargets.byPort[port]
  }
}

extension Exchange {
  /// False when the workload has gone since the connection was accepted.
  func identifyCapturedInbound() -> Bool {
    guard let target = state.capturedTarget(of: caller) else { return false }
    peers.inbound = target
    peers.destination = snapshot.localWorkloads[target.localWorkload].workload
    return true
  }
}

extension EndpointAddress {
  /// To an application of this node. A captured connection keeps both of its addresses: the application sees its real client, and
  /// is reached at no address that it does not listen on.
  init(_ inboundAdmission: InboundAdmission, for caller: DownstreamConnectionInfo, in state: ServingState) {
    self.init(inboundAdmission, in: state)
    guard caller.port.isCapturedInbound, !caller.port.isInContainer, let client = caller.address.ip,
      let original = caller.localAddress.ip
    else { return }
    // A Sidecar's `defaultEndpoint` may lead to loopback or a Unix socket, which no other host's address can call.
    guard IPAddress(host)?.isLoopback == false else { return }
    host = original.description
    key.endpoint = UpstreamKey.endpoint("\(client) \(host)", port)
    security = .transparent(client: client)
  }
}
