import HTTPCodec
import Networking
import Primitives
import SnapshotModel
import Traffic

extension UpstreamConnector {
  /// Begins to connect an opaque connection's other end; the observer hears how it ended.
  func connectEnd(
    _ target: EndpointAddress, to address: SocketAddress, _ state: ServingState, for forwarding: TCPForwarding
  ) throws(ProxyError.ConnectFailure) -> any TCPEnd {
    if target.key.isMesh, let endpoint = forwarding.endpoint {
      return try openTunnel(target, to: address, endpoint, state, for: forwarding)
    }
    if let flow = forwarding.routeInput.flow {
      // Private networks support only TCP sockets.
      guard address.ip != nil, !address.isInPrivateNetwork, !worker.udp.leadsBack(to: address) else { throw .unreachable }
      do throws(SystemError) {
        return try UDPServerEnd(of: flow, to: address, worker, for: forwarding)
      } catch {
        throw ProxyError.ConnectFailure(errno: error.code)
      }
    }
    let isPassedThrough = forwarding.cluster?.discovery == .originalDestination
    let stream = try upstreamStream(
      to: address, target.security, state, for: .opaque, keepAlive: forwarding.cluster?.connectionPool.keepAlive,
      from: forwarding.inboundAdmission?.origin(in: state)
        ?? CallOrigin(of: forwarding.caller, isPassedThrough: isPassedThrough))
    let end = SocketEnd(connecting: stream, address: address, loop: worker.loop, for: forwarding)
    end.preface = forwarding.proxyHeader
    do throws(SystemError) {
      try end.open()
    } catch {
      end.close(abortively: true)
      throw .unreachable
    }
    return end
  }

  /// Opens a stream to the endpoint's node, on an existing connection of the same identity or on a new one.
  private func openTunnel(
    _ target: EndpointAddress, to address: SocketAddress, _ endpoint: Endpoint, _ state: ServingState,
    for forwarding: TCPForwarding
  ) throws(ProxyError.ConnectFailure) -> any TCPEnd {
    let source = forwarding.routeInput.source.map { Array(state.snapshot.workloads[$0].key.utf8) }
    var head = try endpoint.connectRequest(from: source, forwardedFor: forwarding.caller.addressText, isUDP: forwarding.isFlow)
    if let service = forwarding.cluster?.service, let line = state.serviceLines[service] { head.headers.set(line) }
    let tunnel = UpstreamTunnel(head, to: address, for: forwarding)
    let written = forwarding.cluster?.connectionPool.connectTimeout ?? state.snapshot.settings.connectTimeout
    let limit = endpoint.connectTimeout(written)
    let origin = CallOrigin(of: forwarding.caller, isPassedThrough: false)
    var key = target.key
    if let source = origin.source { key.keep(for: source) }
    let isPinned = forwarding.caller.pinnedEndpoint != nil
    let pool = keep(&key, forTunnelsOf: forwarding.clusterIndex, isPinned: isPinned, state)
    let terms = UpstreamConnectionLimits(forTunnelsTo: endpoint, pool)
    try begin(tunnel, key, to: address, target.security, terms, within: limit, from: origin, state)
    return tunnel
  }

  /// Narrows the key to the connections for a cluster's tunnels. Returns the cluster's settings.
  @discardableResult
  func keep(
    _ key: inout UpstreamKey, forTunnelsOf cluster: ClusterIndex?, isPinned: Bool, _ state: ServingState
  ) -> ConnectionPoolPolicy? {
    let isSubset = cluster.map { state.snapshot.clusters[$0].subset != nil } ?? false
    key.keep(forTunnelsOf: cluster.flatMap { worker.clusterState($0, of: state) }, isSubset: isSubset, isPinned: isPinned)
    return cluster.map { state.snapshot.clusters[$0].connectionPool }
  }

  private func begin(
    _ tunnel: UpstreamTunnel, _ key: UpstreamKey, to address: SocketAddress, _ security: UpstreamSecurity,
    _ terms: UpstreamConnectionLimits, within limit: Duration, from origin: CallOrigin = .node, _ state: ServingState
  ) throws(ProxyError.ConnectFailure) {
    if let place = http2Upstream(key, for: tunnel) { return tunnel.begin(on: place) }
    let made = try openHTTP2Upstream(key, to: address, security, terms, state, within: limit, from: origin, for: tunnel)
    guard let made else { throw .unreachable }
    tunnel.begin(on: made)
  }

  /// A socket that leads to an application of another node, through that node's mesh port.
  func carry(
    _ way: TLSCarrier.Way, to address: SocketAddress, _ state: ServingState
  ) throws(ProxyError.ConnectFailure) -> Socket {
    guard let route = way.endpoint.mesh, let source = way.source, let pair = try? Socket.pair() else { throw .unreachable }
    let near = Socket(adopting: pair.0)
    let far = SocketEnd(ByteStream(Socket(adopting: pair.1)), address: address, loop: worker.loop)
    let caller = state.snapshot.workloads[state.snapshot.localWorkloads[source].workload].key
    var head = try way.endpoint.connectRequest(from: Array(caller.utf8), forwardedFor: "unknown")
    if let service = way.service, let line = state.serviceLines[service] { head.headers.set(line) }
    let carrier = TLSCarrier(far, way, in: state, worker)
    let tunnel = UpstreamTunnel(head, to: address, for: carrier)
    var key = UpstreamKey(carryingTLSTo: way.endpoint, from: source, state)
    let pool = keep(&key, forTunnelsOf: way.cluster, isPinned: false, state)
    let terms = UpstreamConnectionLimits(forTunnelsTo: way.endpoint, pool)
    try carrier.open(by: tunnel)
    do throws(ProxyError.ConnectFailure) {
      try begin(tunnel, key, to: address, .mesh(route, source: source), terms, within: way.timeout, state)
    } catch {
      carrier.close()
      throw error
    }
    return near
  }
}

extension Endpoint {
  fileprivate func connectRequest(
    from source: [UInt8]?, forwardedFor client: String, isUDP: Bool = false
  ) throws(ProxyError.ConnectFailure) -> RequestHead {
    let host = IPAddress(address)?.isV6 == true ? "[\(address)]" : address
    let head =
      isUDP
      ? ConnectUDP.request(to: self, source: source, forwardedFor: client)
      : RequestHead.connect(to: "\(host):\(port)", source: source, forwardedFor: client)
    guard let head else { throw .unreachable }
    return head
  }
}
