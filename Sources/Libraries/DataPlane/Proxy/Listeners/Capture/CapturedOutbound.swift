import CLinux
import Networking
import Primitives
import SnapshotModel
import Traffic

/// Serves the connections of a workload that the kernel has redirected to its port.
struct CapturedOutbound {
  let worker: Worker

  private static let dnsPort: UInt16 = 53

  func serve(_ socket: consuming Socket, from peer: SocketAddress, on port: ListeningPort) {
    guard case .captured(let workload) = port.listener.kind,
      let names = worker.nameTables.table(ofLocalWorkload: port.localWorkload, in: worker.state)
    else { return }
    let original = socket.originalDestination(of: peer) ?? port.address
    guard let address = original.ip?.unmapped, let number = original.port else { return }
    if number == Self.dnsPort { return NameConnection(socket, to: .ip(address, port: number), for: workload, worker).open() }
    let caller = DownstreamConnectionInfo(peer, connectedTo: original, isTLS: false, on: port)
    // Loopback is never redirected: the application has called this port as its `http_proxy`.
    if address.isLoopback { return worker.serveHTTP(ByteStream(socket), from: caller) }

    if let end = worker.held.take(.init(workload: workload, source: peer.ip, destination: original), from: peer.port) {
      let descriptor = socket.release()
      return end.loop.post { end.value.join(Socket(adopting: descriptor)) }
    }
    let found = identify(address, number, for: caller, in: names)
    let request = found.request
    if let declared = found.declared, declared.isHTTP, clientSpeaksFirst(declared) || hasSentBytes(socket.descriptor) {
      caller.destination = DownstreamConnectionInfo.Destination(host: request.host, port: request.port)
      // Filters of connections have to know the protocol before they see a byte.
      if worker.state.filters == nil || SelectedFilters(forHTTPOf: caller, in: worker.state) == nil {
        caller.mayBeOpaque = true
        return worker.serveHTTP(ByteStream(socket), from: caller, isFiltered: true)
      }
      caller.destination = nil
    }
    forwardCaptured(ByteStream(socket), from: caller, to: request)
  }

  /// Calls the server before the client's `connect` returns, unless the client's first bytes decide where the connection goes.
  func hold(_ syn: SYNQueue.SYN, on port: ListeningPort) {
    guard case .captured(let workload) = port.listener.kind, let address = syn.destination.ip,
      let number = syn.destination.port,
      !worker.overload.isNearlyFull, worker.overload.level < .overloaded,
      let names = worker.nameTables.table(ofLocalWorkload: port.localWorkload, in: worker.state)
    else { return syn.decide(.accept) }
    let caller = DownstreamConnectionInfo(syn.source, connectedTo: syn.destination, isTLS: false, on: port)
    let found = identify(address, number, for: caller, in: names)
    let request = found.request
    let isVirtual = AddressBlock.virtual.contains { $0.contains(address.bytes) }
    guard !isVirtual || isDown(request, in: names) else { return syn.decide(.accept) }
    let isRoutedByRequests = found.readsRequests && !(found.declared == .auto && (found.isInDoubt || isVirtual))
    guard !isRoutedByRequests, caller.callsWorkload || !TCPRouter.needsServerName(request, in: names.routes),
      let input = routeInput(for: request, of: caller)
    else { return syn.decide(.accept) }
    let end = HeldEnd(syn, of: workload, worker: worker)
    let forwarding = TCPForwarding(end, from: caller, for: input, worker: worker)
    end.forwarding = forwarding
    forwarding.open()
  }

  /// The service has gone, or none of its endpoints is ready, and its calls do not wait for one.
  private func isDown(_ request: TCPRequest, in names: NameTable) -> Bool {
    let snapshot = worker.state.snapshot
    guard let index = names.routes.port(request.port)?.ownCluster(of: request.host) else {
      return snapshot.names.unclaimedHost(at: request.address) != nil
    }
    let endpoints = snapshot.clusters[index].endpoints
    return !endpoints.isEmpty && !endpoints.contains { $0.health == .healthy || $0.health == .unreachable }
      && snapshot.clusters[index].service.flatMap { snapshot.services[$0].endpointWait } == nil
  }

  /// Finds the service that an address stands for, and notes at `caller` how its calls are routed.
  private func identify(
    _ address: IPAddress, _ port: UInt16, for caller: DownstreamConnectionInfo, in names: NameTable
  ) -> CapturedDestination {
    let found = CapturedDestination(
      address.bytes, text: address.description, port: port, in: names, worker.state.workloadAddresses.value)
    caller.pinnedEndpoint = found.pinnedEndpoint
    caller.callsWorkload = found.callsWorkload
    caller.routesByAuthority = found.routesByAuthority
    return found
  }

  /// Then nothing is done before its first bytes, and the connection is spared the detour through protocol detection.
  private func clientSpeaksFirst(_ declared: PortProtocol) -> Bool {
    declared != .auto && worker.state.snapshot.settings.protocolDetectionTimeout == nil
  }

  /// On a busy node they are there before the connection is accepted.
  private func hasSentBytes(_ descriptor: Int32) -> Bool { cl_peek(descriptor, worker.relayScratch.baseAddress, 1) > 0 }

  /// Takes back a connection that was expected to speak HTTP, and whose first bytes are no request line, or not yet one.
  func detectProtocol(of stream: consuming ByteStream, from caller: DownstreamConnectionInfo, received: [UInt8]) {
    guard let destination = caller.destination.take(), let address = caller.localAddress.ip?.unmapped else { return }
    let request = TCPRequest(host: destination.host, port: destination.port, address: address.bytes)
    forwardCaptured(stream, from: caller, to: request, received: received)
  }

  private func forwardCaptured(
    _ stream: consuming ByteStream, from caller: DownstreamConnectionInfo, to request: TCPRequest, received: [UInt8] = []
  ) {
    guard let input = routeInput(for: request, of: caller) else { return }
    worker.forward(stream, from: caller, for: input, received: received)
  }

  private func routeInput(for request: TCPRequest, of caller: DownstreamConnectionInfo) -> TCPRouteInput? {
    let local = caller.port.localWorkload
    guard worker.state.snapshot.localWorkloads.indices.contains(local) else { return nil }
    return TCPRouteInput(
      way: .mesh, request: request, source: worker.state.snapshot.localWorkloads[local].workload, sourceLocal: local)
  }
}
