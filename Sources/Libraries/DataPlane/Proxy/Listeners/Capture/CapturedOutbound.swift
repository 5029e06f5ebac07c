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
    guard case .captured(let workload) = port.listener.kind, port.localWorkload >= 0 else { return }
    let original = socket.originalDestination(of: peer) ?? port.address
    guard let address = original.ip?.unmapped, let number = original.port else { return }
    // Intercept DNS, except to a virtual address, where the name server is itself a mesh service.
    if number == Self.dnsPort, !address.isVirtual {
      return NameConnection(socket, to: .ip(address, port: number), for: workload, worker).open()
    }
    let caller = DownstreamConnectionInfo(peer, connectedTo: original, isTLS: false, on: port)
    // Loopback is never redirected: the application has called this port as its `http_proxy`.
    if address.isLoopback { return worker.serveHTTP(ByteStream(socket), from: caller) }

    // If this client's SYN was held, a forwarding already waits for the socket, possibly on another worker.
    if let end = worker.shared.deferredAccepts.take(
      .init(workload: workload, source: peer.ip, destination: original), from: peer.port)
    {
      let descriptor = socket.release()
      return end.loop.post { end.value.join(Socket(adopting: descriptor)) }
    }
    let descriptor = socket.release()
    identify(caller) { found in
      let socket = Socket(adopting: descriptor)
      if let found { serve(socket, from: caller, to: found) }
    }
  }

  /// Gives a connection to an HTTP port straight to the HTTP server if it can, and all others to TCP forwarding.
  private func serve(_ socket: consuming Socket, from caller: DownstreamConnectionInfo, to found: CapturedDestination) {
    let request = found.request
    if let declared = found.declared, declared.isHTTP, clientSpeaksFirst(declared) || hasSentBytes(socket.descriptor) {
      caller.destination = DownstreamConnectionInfo.Destination(host: request.host, port: request.port)
      // Skip protocol detection only if no network filter applies, because those must know the protocol before they see a byte.
      let hasNetworkFilters: Bool = worker.state.filters != nil && SelectedFilters(forHTTPOf: caller, in: worker.state) != nil
      if !hasNetworkFilters {
        caller.mayBeOpaque = true
        return worker.serveHTTP(ByteStream(socket), from: caller, isFiltered: true)
      }
      caller.destination = nil
    }
    forwardCaptured(ByteStream(socket), from: caller, to: request)
  }

  /// Calls the server before the client's `connect` returns, unless the client's first bytes decide where the connection goes.
  func hold(_ syn: SYNQueue.SYN, on port: ListeningPort) {
    guard case .captured(let workload) = port.listener.kind, !worker.shared.overload.isNearlyFull,
      worker.shared.overload.level < .overloaded
    else { return syn.decide(.accept) }
    let caller = DownstreamConnectionInfo(syn.source, connectedTo: syn.destination, isTLS: false, on: port)
    identify(caller) { found in
      guard let found, callsServerFirst(caller, found), let input = routeInput(for: found.request, of: caller) else {
        return syn.decide(.accept)
      }
      let end = DeferredAccept(syn, of: workload, on: port, worker: worker)
      let forwarding = TCPForwarding(end, from: caller, for: input, worker: worker)
      end.forwarding = forwarding
      forwarding.open()
    }
  }

  /// Whether to connect to the server while the client's SYN is held, so that the client's `connect` fails if the server's
  /// does. That is needless for the declared port of a virtual address whose service is up, and impossible if requests or a
  /// server name choose the server.
  private func callsServerFirst(_ caller: DownstreamConnectionInfo, _ found: CapturedDestination) -> Bool {
    guard let routes = names(of: caller)?.routes else { return false }
    let isVirtual = caller.localAddress.ip?.isVirtual == true
    // An undeclared port has no health check, so only connecting shows whether it is open.
    let isUndeclared = routes.port(for: found.request)?.port == OtherPorts.number
    guard !isVirtual || isUndeclared || isDown(found.request, in: routes) else { return false }
    let isInDoubt = found.isInDoubt || isVirtual || isUndeclared
    let mayNotBeHTTP = found.declared == .auto && isInDoubt
    let isRoutedByRequests = found.readsRequests && !mayNotBeHTTP
    return !isRoutedByRequests && (caller.callsWorkload || !TCPRouter.needsServerName(found.request, in: routes))
  }

  /// Whether the service has no ready endpoint and is not configured to wait for one.
  private func isDown(_ request: TCPRequest, in routes: TCPRouteTable) -> Bool {
    let snapshot = worker.state.snapshot
    guard let index = routes.ownCluster(for: request) else { return false }
    let endpoints = snapshot.clusters[index].endpoints
    let service = snapshot.clusters[index].service.map { snapshot.services[$0] }
    // A Service object without endpoints accepts the connection, so that an HTTP client gets 503.
    if endpoints.isEmpty { return service?.isAbsent == true }
    return service?.waitLimit == nil && !endpoints.contains { $0.health == .healthy || $0.health == .unreachable }
  }

  private func names(of caller: DownstreamConnectionInfo) -> NameTable? {
    worker.dns.table(ofLocalWorkload: caller.port.localWorkload, in: worker.state)
  }

  /// Finds the service that the caller's destination stands for. It may have to ask the node of the host that has the address.
  ///
  /// - Parameter completion: is called once, with nil where the caller's workload has gone.
  private func identify(_ caller: DownstreamConnectionInfo, then completion: @escaping (CapturedDestination?) -> Void) {
    guard let ip = caller.localAddress.ip?.unmapped, let port = caller.localAddress.port else { return completion(nil) }
    let found = identify(ip, port, owner: .nobody, for: caller)
    guard found?.declared == nil,
      let node = worker.state.workloadAddresses.value.nodeToAsk(about: ip.description, port: port)
    else { return completion(found) }
    // No service declares the port, so resolve the destination again once it is known who listens there.
    let owners = worker.shared.portOwners
    let place = SocketAddress.ip(ip, port: port)
    let isHere = worker.state.snapshot.localWorkloads.first.map { worker.state.snapshot.workloads[$0.workload].node } == node
    if let owner = isHere ? worker.state.otherPorts.owner(at: place) : owners.known(at: place, of: node, now: worker.loop.now) {
      return completion(identify(ip, port, owner: owner, for: caller))
    }
    let bound = LoopBound({ (owner: PortOwner) in completion(identify(ip, port, owner: owner, for: caller)) }, on: worker.loop)
    owners.ask(about: place, of: node) { owner in bound.loop.post { bound.value(owner) } }
  }

  /// Resolves the original destination, and records in `caller` how its requests are routed.
  private func identify(_ address: IPAddress, _ port: UInt16, owner: PortOwner, for caller: DownstreamConnectionInfo)
    -> CapturedDestination?
  {
    guard let names = names(of: caller) else { return nil }
    let found = CapturedDestination(
      address.bytes, text: address.description, port: port, owner: owner.workload, in: names,
      worker.state.workloadAddresses.value)
    caller.pinnedEndpoint = found.pinnedEndpoint
    caller.callsWorkload = found.callsWorkload
    caller.routesByAuthority = found.routesByAuthority
    caller.ownAddress = ownAddress(of: caller, calling: address)
    return found
  }

  /// The client's source address, if the upstream connection should keep it. Towards a virtual address, the kernel's default source
  /// is not kept, because the real endpoint has a different route.
  private func ownAddress(of caller: DownstreamConnectionInfo, calling address: IPAddress) -> IPAddress? {
    guard let own = caller.address.ip?.unmapped, !own.isLoopback else { return nil }
    if let network = caller.port.network { return PrivateNetworks.at(network)?.container == nil ? nil : own }
    return address.isVirtual && own == worker.hostAddresses.usualSource(toVirtual: address, at: worker.loop.now) ? nil : own
  }

  /// If the client speaks first, nothing happens before its first bytes, so the connection can skip protocol detection.
  private func clientSpeaksFirst(_ declared: PortProtocol) -> Bool {
    declared != .auto && worker.state.snapshot.settings.protocolDetectionTimeout == nil
  }

  /// Whether the client has sent data. On a busy node, it arrives before the connection is accepted.
  private func hasSentBytes(_ descriptor: Int32) -> Bool { cl_peek(descriptor, worker.buffers.relayScratch.baseAddress, 1) > 0 }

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
