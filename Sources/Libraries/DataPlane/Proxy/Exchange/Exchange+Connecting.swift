import HTTPCodec
import Networking
import Primitives
import SnapshotModel
import Traffic

// How an attempt gets its connection: one that is there, or a new one.
extension Exchange {
  func connect(to endpoint: Endpoint, in cluster: ClusterIndex) {
    let declared = snapshot.clusters[cluster].protocol
    let http2 = snapshot.clusters[cluster].connectionPool.http2
    var reach = lend(&state) {
      EndpointReach(
        endpoint, of: $0.snapshot.clusters[cluster].host, $0.snapshot.clusters[cluster].tls, declared, http2,
        source: peers.sourceLocal, $0)
    }
    if http2 == .likeClient, caller.isHTTP2 { reach.speaksHTTP2 = true }
    // gRPC is HTTP/2, where the port says nothing.
    if isGRPC, declared == .auto { reach.speaksHTTP2 = true }
    if reach.key.source == state.outsideSource { state.fence.separate(&reach.key, of: snapshot.clusters[cluster].service) }
    if let key = inboundAdmission?.poolKey(of: reach.key.endpoint) { reach.key.endpoint = key }
    // With a pool for each client, each would get its first connection past the application's `maxConnections`.
    let keepsAddress = caller.ownAddress != nil && inboundAdmission?.limits?.pool.maxConnections == nil
    if keepsAddress, let own = caller.ownAddress, endpoint.isLocal || !caller.port.isInContainer { reach.key.keep(for: own) }
    attempt.preface = []
    if reach.key.security != .mesh, let version = snapshot.clusters[cluster].proxyProtocol {
      attempt.preface = caller.proxyHeader(version)
      keepForClient(&reach.key)
    }
    if reuse(&reach.key, http2: reach.speaksHTTP2) { return }
    let target = snapshot.clusters[cluster]
    var address = EndpointAddress(endpoint, in: target, source: peers.sourceLocal, inboundAdmission, state)
    if keepsAddress { address.showClient(caller, to: inboundAdmission, state) }
    connectAnew(reach.key, address.host, address.port, target, address.security, http2: reach.speaksHTTP2)
  }

  /// Tries to get the connection that the request has waited for.
  func endWaiting() {
    let request = serial
    beginAttempt()
    // Still woken: it did not have to wait again.
    guard serial == request, attempt.isWoken, let queue = attempt.queue else { return }
    attempt.isWoken = false
    queue.remove(self)
  }

  /// A PROXY header names the client of a connection, which carries requests of this client alone.
  private func keepForClient(_ key: inout UpstreamKey) {
    var hasher = Hasher()
    hasher.combine(key.endpoint)
    hasher.combine(caller.addressText)
    key.endpoint = UInt64(bitPattern: Int64(hasher.finalize()))
  }

  /// To the application of the workload that has received the request, in the protocol of its port.
  func connectToApplication() {
    guard let target = inboundAdmission?.target else { return }
    if let call = inboundAdmission?.addressed, !call.isUsual { return connect(as: call) }
    if caller.port.isCapturedInbound { return connectTransparently() }
    var key = UpstreamKey(source: -1, endpoint: target.endpoint, security: .plain)
    if !attempt.preface.isEmpty { keepForClient(&key) }
    // With a pool for each client, each would get its first connection past the application's `maxConnections`.
    let isLimited = target.cluster != nil && inboundAdmission?.limits?.pool.maxConnections != nil
    var client = lend(&state) { $0.clientAddresses.client(of: caller, at: target) }
    if isLimited { client = client.map { TransparentProxy.standIn(isV6: $0.isV6) } }
    if let client { key.keep(for: client) }
    let http2 = target.protocol.isHTTP2 || target.declared == .auto && isGRPC
    guard !reuse(&key, http2: http2), let place = inboundAdmission?.application(in: state) else { return }
    connectAnew(key, place.host, place.port, nil, client.map { .transparent(client: $0) } ?? .plain, http2: http2)
  }

  /// The same from the address of a client outside the mesh.
  private func connectTransparently() {
    guard let inboundAdmission else { return }
    var place = EndpointAddress(inboundAdmission, for: caller, in: state)
    let http2 = place.speaksHTTP2 || inboundAdmission.target.declared == .auto && isGRPC
    if !reuse(&place.key, http2: http2) { connectAnew(place.key, place.host, place.port, nil, place.security, http2: http2) }
  }

  /// The same in the way that was written for something outside the mesh.
  private func connect(as call: AddressedCall) {
    var key = call.place.key
    if !attempt.preface.isEmpty { keepForClient(&key) }
    let http2 = call.place.speaksHTTP2
    if !reuse(&key, http2: http2) { open(key, call.address, nil, call.place.security, http2: http2) }
  }

  /// To the request's own host and port (`PassthroughCluster`), in the client's protocol.
  func connectOriginal(_ cluster: Cluster) {
    let asked = caller.destination
    let isByAuthority = asked == nil || cluster.resolvesRequestedName
    var host = isByAuthority ? head.headers.text(head.host) : String(decoding: asked?.host ?? [], as: UTF8.self)
    if let address = routing.address { host = address.description }
    if cluster.service == nil { host = state.outsideHost(host, seenBy: peers.sourceLocal) }
    let called = OriginalDestination(host: host, port: asked?.port ?? head.port ?? 80, in: cluster, isAtGateway: isGateway)
    guard !called.host.isEmpty else { return attemptFailed(UpstreamFailure(.connect(.dns), isSent: false)) }
    let port = called.port
    let name = host.hasPrefix("[") ? String(host.dropFirst().dropLast()) : host
    guard admit(toEgress: name, port, of: routing.cluster) else { return }
    let isNamed = caller.routesByAuthority || routing.address != nil
    let security =
      cluster.tls.isPlainOutside
      ? .plain
      : UpstreamSecurity(cluster.tls, host: isNamed ? head.headers.text(head.host) : name, source: peers.sourceLocal, state)
    var key = UpstreamKey(
      source: state.outsideSource, endpoint: UpstreamKey.endpoint(host, port), security: UpstreamKey.Security(security))
    state.fence.separate(&key, of: cluster.service)
    if let network = caller.port.network { key.keep(for: network) }
    if let own = caller.ownAddress { key.keep(for: own) }
    // The protocol of a gateway's client, which may be another node, says nothing of the server.
    let http2 = isGateway ? cluster.protocol.isHTTP2 || isGRPC : caller.isHTTP2
    if !reuse(&key, http2: http2) { connectAnew(key, name, port, cluster, security, http2: http2) }
  }

  /// Sends the request on a connection that there is, or lets it wait for one that is being made; false without either.
  private func reuse(_ key: inout UpstreamKey, http2: Bool) -> Bool {
    key.allowsReuse = http2 || !head.wantsUpgrade
    attempt.isMesh = key.security == .mesh
    if http2 {
      if head.headers.bytes.count > ProxyLimits.sharedHeadBytes, !attempt.isMesh { key.isForLongHeads = true }
      guard let place = worker.connector.http2Upstream(key, for: self) else { return false }
      begin(on: place)
      return true
    }
    guard key.allowsReuse, !retries.mustOpenNew,
      let idle = worker.upstreams.take(key, now: now, mustBeFresh: !head.method.isIdempotent)
    else { return false }
    attempt.upstream = idle
    send(on: idle)
    return true
  }

  /// A place that is not ready tells once it is connected.
  private func begin(on place: HTTP2Upstream) {
    attempt.upstream = place
    if place.isReady { send(on: place) }
  }

  private func connectAnew(
    _ key: UpstreamKey, _ host: String, _ port: UInt16, _ cluster: Cluster?, _ security: UpstreamSecurity, http2: Bool
  ) {
    if let address = SocketAddress(endpoint: host, port: port) { return open(key, address, cluster, security, http2: http2) }
    resolve(host, cluster?.discovery) { exchange, address in
      guard let address else {
        return exchange.attemptFailed(UpstreamFailure(.connect(.dns), isSent: false))
      }
      exchange.open(key, .ip(address, port: port), cluster, security, http2: http2)
    }
  }

  private func resolve(_ name: String, _ discovery: Cluster.Discovery?, then: @escaping (Exchange, IPAddress?) -> Void) {
    let token = attempt.began
    let bound = LoopBound((exchange: self, then: then), on: worker.loop)
    let known = worker.resolver.addresses(of: name, now: now, keepingLast: discovery == .logicalDNS) { addresses in
      bound.loop.post {
        let (exchange, then) = bound.value
        // The client may have gone, or another request have begun, while the name was looked up.
        guard exchange.phase == .connecting, exchange.attempt.began == token, exchange.attempt.upstream == nil else { return }
        then(exchange, addresses.first)
        exchange.client?.flush()
      }
    }
    if let known {
      then(self, known.isEmpty ? nil : discovery == .logicalDNS ? known[0] : known[max(0, retries.attempts - 1) % known.count])
    }
  }

  private func open(
    _ key: UpstreamKey, _ address: SocketAddress, _ cluster: Cluster?, _ security: UpstreamSecurity, http2: Bool
  ) {
    if cluster?.discovery == .originalDestination {
      guard !worker.reachesNoServer(at: address, from: caller.port) else {
        return attemptFailed(UpstreamFailure(.connect(.unreachable), isSent: false))
      }
    }
    if cluster != nil, attempt.endpoint?.isLocal != true {
      if let application = worker.hostAddresses.application(at: address, in: state, now: worker.loop.now) {
        let place = EndpointAddress(at: address, security, http2: http2)
        let call = AddressedCall(application, attempt.endpoint?.key, place, to: address)
        return enter(application.target, by: call) ? connectToApplication() : ()
      }
      if inboundAdmission != nil { leaveWorkload() }
      if state.fence.refuses(address, of: cluster?.service, attempt.endpoint) {
        return attemptFailed(UpstreamFailure(.connect(LocalEndpointFence.refusal), isSent: false))
      }
    }
    let policy = cluster?.connectionPool
    let load = routing.clusterState?.load
    let limits = inboundAdmission?.limits
    var written = (policy ?? limits?.pool)?.connectTimeout ?? snapshot.settings.connectTimeout
    // A caller on this node has a limit of its own, and the application may have a shorter one.
    if policy != nil, let own = limits?.pool.connectTimeout, own < written { written = own }
    let timeout = attempt.endpoint?.connectTimeout(written) ?? written
    let origin =
      inboundAdmission == nil ? CallOrigin(of: caller, isPassedThrough: cluster?.discovery == .originalDestination) : .node
    do throws(ProxyError.ConnectFailure) {
      if http2 {
        let place = try worker.connector.openHTTP2Upstream(
          key, to: address, security, policy, load, limits, state, within: timeout, preface: attempt.preface, from: origin,
          for: self)
        if let place { return begin(on: place) }
      } else {
        let connection = try worker.connector.openUpstream(
          key, to: address, security, policy, load, limits, state, preface: attempt.preface, from: origin)
        attempt.upstream = connection
        try connection?.open(for: self, within: timeout)
      }
      if attempt.upstream == nil { waitForConnection(policy) }
    } catch {
      attempt.upstream?.cancel()
      attempt.upstream = nil
      attemptFailed(UpstreamFailure(.connect(error), isSent: false))
    }
  }
}
