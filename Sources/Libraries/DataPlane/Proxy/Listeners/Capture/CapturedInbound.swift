import Networking
import SnapshotModel
import Telemetry
import Traffic

/// Serves connections to a workload's own port that TPROXY has delivered. Nodes come by the mesh port, so only a workload of
/// this host can have an identity here.
struct CapturedInbound {
  let worker: Worker

  func serve(_ socket: consuming Socket, from peer: SocketAddress, on port: ListeningPort) {
    guard let original = socket.localAddress else { return }
    let state: ServingState = worker.state
    let caller = DownstreamConnectionInfo(peer, connectedTo: original, isTLS: false, on: port)
    if !port.isInContainer, !isDeclared(original) { caller.portOwner = state.otherPorts.owner(at: original).workload }
    guard let target = state.capturedTarget(of: caller) else { return socket.resetOnClose() }
    let source: Int? = localWorkload(of: caller)
    if let source {
      caller.peer = MeshPeer(
        identity: state.snapshot.localWorkloads[source].identity, serverName: state.inboundName(of: target),
        certificateHash: state.certificateHash(ofLocal: source) ?? "", isForeign: false)
    } else if state.policies[target.localWorkload]?.demandsMutualTLS(onPort: target.port) == true {
      worker.refusals.count(.mutualTLSRequired, "reset at port \(target.port)", from: caller, in: state)
      return socket.resetOnClose()
    }
    let input = TCPRouteInput(
      way: .inbound(target), request: TCPRequest(host: [], port: target.port),
      source: source.map { state.snapshot.localWorkloads[$0].workload }, sourceLocal: nil)
    worker.forward(ByteStream(socket), from: caller, for: input)
  }

  private func isDeclared(_ address: SocketAddress) -> Bool {
    if worker.state.inboundTargets.at(address) != nil { return true }
    guard let port = address.port, address.ip?.isLoopback == false, let target = worker.state.inboundTargets.byPort[port] else {
      return false
    }
    return !worker.state.otherPorts.isOfOtherServer(address, thanLocal: target.localWorkload)
  }

  private func localWorkload(of caller: DownstreamConnectionInfo) -> Int? {
    guard let callers = worker.state.localCallers, caller.isCapturedOnThisHost,
      let client = worker.listeners.userCheck.owners.client(at: caller.address, connectedTo: caller.localAddress)
    else { return nil }
    return callers.caller(withUser: client.user, controlGroup: client.controlGroup)?.localWorkload
  }
}

extension DownstreamConnectionInfo {
  /// Whether a program of this host has called a restricted port directly.
  fileprivate var isCapturedOnThisHost: Bool {
    port.isCapturedInbound && !port.isInContainer && Worker.isOfThisHost(address, connectedTo: localAddress)
  }
}

extension EndpointAddress {
  /// Targets a local application. A captured connection keeps its source and destination addresses, so the application sees the
  /// real client and is reached only at an address that it listens on.
  init(_ inboundAdmission: InboundAdmission, for caller: DownstreamConnectionInfo, in state: ServingState) {
    self.init(inboundAdmission, in: state)
    let target: InboundTarget = inboundAdmission.target
    if !caller.isCapturedOnThisHost, let client = state.clientAddresses.client(of: caller, at: target) {
      key.keep(for: client)
      security = .transparent(client: client)
    }
    guard caller.port.isCapturedInbound, !caller.port.isInContainer, let client = caller.address.ip,
      let original = caller.localAddress.ip
    else { return }
    let isLedToLoopback: Bool =
      IPAddress(host)?.isLoopback != false && host != state.snapshot.localWorkloads[target.localWorkload].address
    guard caller.portOwner != nil || !isLedToLoopback else { return }
    host = original.description
    // The kernel has said that the workload listens at that address.
    if caller.portOwner != nil { port = target.port }
    key = UpstreamKey(toApplication: UpstreamKey.endpoint("\(client) \(host)", port))
    security = caller.isCapturedOnThisHost ? .plain : .transparent(client: client)
  }
}
