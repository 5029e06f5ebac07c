import Networking
import Telemetry
import Traffic

/// Serves connections to a workload's own port that TPROXY has delivered. Nodes come by the mesh port, so these callers have no identity.
struct CapturedInbound {
  let worker: Worker

  func serve(_ socket: consuming Socket, from peer: SocketAddress, on port: ListeningPort) {
    guard let original = socket.localAddress else { return }
    let caller = DownstreamConnectionInfo(peer, connectedTo: original, isTLS: false, on: port)
    if !port.isInContainer, !isDeclared(original) {
      caller.portOwner = worker.state.otherPorts.owner(at: original).workload
    }
    guard let target = worker.state.capturedTarget(of: caller) else { return socket.resetOnClose() }
    if worker.state.policies[target.localWorkload]?.demandsMutualTLS(onPort: target.port) == true {
      worker.refusals.count(.mutualTLSRequired, "reset at port \(target.port)", from: caller, in: worker.state)
      return socket.resetOnClose()
    }
    let request = TCPRequest(host: [], port: target.port)
    let input = TCPRouteInput(way: .inbound(target), request: request, source: nil, sourceLocal: nil)
    worker.forward(ByteStream(socket), from: caller, for: input)
  }

  private func isDeclared(_ address: SocketAddress) -> Bool {
    if worker.state.inboundTargets.at(address) != nil { return true }
    guard let port = address.port, let target = worker.state.inboundTargets.byPort[port] else { return false }
    return !worker.state.otherPorts.isOfOtherServer(address, thanLocal: target.localWorkload)
  }
}

extension EndpointAddress {
  /// Targets a local application. A captured connection keeps its source and destination addresses, so the application sees the
  /// real client and is reached only at an address that it listens on.
  init(_ inboundAdmission: InboundAdmission, for caller: DownstreamConnectionInfo, in state: ServingState) {
    self.init(inboundAdmission, in: state)
    if let client = state.clientAddresses.client(of: caller, at: inboundAdmission.target) {
      key.keep(for: client)
      security = .transparent(client: client)
    }
    guard caller.port.isCapturedInbound, !caller.port.isInContainer, let client = caller.address.ip,
      let original = caller.localAddress.ip, caller.portOwner != nil || IPAddress(host)?.isLoopback == false
    else { return }
    host = original.description
    // The kernel has said that the workload listens at that address.
    if caller.portOwner != nil { port = inboundAdmission.target.port }
    key = UpstreamKey(toApplication: UpstreamKey.endpoint("\(client) \(host)", port))
    security = .transparent(client: client)
  }
}
