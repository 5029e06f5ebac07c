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
    if number == Self.dnsPort { return NameConnection(socket, for: workload, worker).open() }
    let caller = DownstreamConnectionInfo(peer, connectedTo: original, isTLS: false, on: port)
    // Loopback is never redirected: the application has called this port as its `http_proxy`.
    if address.isLoopback { return worker.serveHTTP(ByteStream(socket), from: caller) }

    var request = TCPRequest(host: Array(address.description.utf8), port: number, address: address.bytes)
    if let endpoint = names.headlessEndpoint(at: request.address, port: number) {
      (request.host, request.port) = (endpoint.host, endpoint.servicePort)
      caller.pinnedEndpoint = endpoint.key
    }
    let declared = TCPRouter.declaration(request, in: names.routes)
    if let declared, declared.isHTTP, clientSpeaksFirst(declared) || hasSentBytes(socket.descriptor) {
      caller.destination = DownstreamConnectionInfo.Destination(host: request.host, port: request.port)
      // Filters of connections have to know the protocol before they see a byte.
      if worker.state.filters == nil || SelectedFilters(forHTTPOf: caller, in: worker.state) == nil {
        caller.mayBeOpaque = true
        return worker.serveHTTP(ByteStream(socket), from: caller, isFiltered: true)
      }
      caller.destination = nil
    }
    caller.routesByAuthority = declared == nil && names.authorityPorts.contains(number)
    forwardCaptured(ByteStream(socket), from: caller, to: request)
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
    let local = caller.port.localWorkload
    guard worker.state.snapshot.localWorkloads.indices.contains(local) else { return }
    let source = worker.state.snapshot.localWorkloads[local].workload
    let input = TCPRouteInput(way: .mesh, request: request, source: source, sourceLocal: local)
    worker.forward(stream, from: caller, for: input, received: received)
  }
}
