import CLinux
import HTTPCodec
import Primitives
import SnapshotModel
import Traffic
import Transport

// Connections of a workload that the kernel has redirected to its port.
extension Worker {
  private static let dnsPort: UInt16 = 53

  func serveCapturedOutbound(_ socket: consuming Socket, from peer: SocketAddress, on port: ListeningPort) {
    guard case .captured(let workload) = port.listener.kind,
      let names = nameTables.table(ofLocalWorkload: port.localWorkload, in: state)
    else { return }
    let original = socket.originalDestination ?? port.address
    guard let address = original.ip?.unmapped, let number = original.port else { return }
    if number == Self.dnsPort { return NameConnection(socket, for: workload, self).open() }
    let caller = Caller(peer, connectedTo: original, isTLS: false, on: port)
    // Loopback is never redirected: the application has called this port as its `http_proxy`.
    if address.isLoopback { return serveHTTP(ByteStream(socket), from: caller) }

    var request = TCPRequest(host: Array(address.description.utf8), port: number, address: address.bytes)
    if let endpoint = names.headlessEndpoint(at: request.address, port: number) {
      (request.host, request.port) = (endpoint.host, endpoint.servicePort)
      caller.pinnedEndpoint = endpoint.key
    }
    let declared = TCPRouter.declaration(request, in: names.routes)
    if declared?.isHTTP == true, hasSentRequest(socket.descriptor) {
      caller.destination = Caller.Destination(host: request.host, port: request.port)
      return serveHTTP(ByteStream(socket), from: caller)
    }
    caller.routesByAuthority = declared == nil && names.authorityPorts.contains(number)
    let source = state.snapshot.localWorkloads[port.localWorkload].workload
    let input = TCPRouteInput(way: .mesh, request: request, source: source, sourceLocal: port.localWorkload)
    forward(ByteStream(socket), from: caller, for: input)
  }

  /// On a busy node the request is there before its connection is accepted, which saves the detour through protocol detection.
  private func hasSentRequest(_ descriptor: Int32) -> Bool {
    let count = cl_peek(descriptor, relayScratch.baseAddress, HTTPInspector.requestLineBytesMax)
    guard count > 0 else { return false }
    let bytes = UnsafeRawBufferPointer(rebasing: relayScratch[..<count]).assumingMemoryBound(to: UInt8.self)
    switch HTTPInspector(bytes.span) {
    case .http1, .http2: return true
    case .undecided, .opaque, .tls: return false
    }
  }
}
