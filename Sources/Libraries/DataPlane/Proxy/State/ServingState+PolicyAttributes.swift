import HTTPCodec
import Networking
import Primitives
import SnapshotModel
import Traffic

// The attributes of a call that policies match, gathered only where there are policies.
extension ServingState {
  /// The policy attributes of a call at its destination workload.
  ///
  /// - Parameters:
  ///   - request: nil for an opaque connection.
  ///   - caller: nil where a workload of this node itself calls.
  ///   - source: the calling workload if it runs on this node, as an index into the state's local workloads.
  ///   - own: the state that knows the target's workload.
  func call(
    _ request: InboundRequest?, from caller: DownstreamConnectionInfo?, _ source: Int?, to target: InboundTarget,
    of own: ServingState, _ claims: VerifiedClaims? = nil
  ) -> InboundCall<InboundRequest> {
    let place = PolicyAttributes.Place(generation: own.generation, localWorkload: target.localWorkload, port: target.port)
    let manager = own.manager(at: target, isTLS: caller?.isTLS != false)
    let client = forwardedClient(request, by: manager)
    if let known = caller?.cache.lastFacts, known.place == place, known.facts.fits(client, claims) {
      return InboundCall(request, known.facts)
    }
    let inboundCall = call(
      request, from: caller, source, to: (own.localPeers[target.localWorkload].address, target.port), claims, by: manager)
    if !target.isNew { caller?.cache.lastFacts = (place, inboundCall.facts) }
    return inboundCall
  }

  /// - Parameter place: the address and port of the call's destination.
  func call(
    _ request: InboundRequest?, from caller: DownstreamConnectionInfo?, _ source: Int?,
    to place: (address: [UInt8], port: UInt16), _ claims: VerifiedClaims? = nil, by manager: ConnectionManager? = nil
  ) -> InboundCall<InboundRequest> {
    let localCaller = source.map { localPeers[$0] }
    // Ignore the addresses of a caller from another site: the peer is a border node, and forwarded ones are not local.
    let isForeign: Bool = caller?.peer?.isForeign == true
    let address = isForeign ? [] : localCaller.map(\.address) ?? caller?.ipBytes ?? []
    return InboundCall(
      request,
      PolicyAttributes(
        peer: caller?.identity ?? localCaller?.identity, sourceAddress: address,
        remoteAddress: isForeign
          ? [] : forwardedClient(request, by: manager ?? caller.map(self.manager(of:)) ?? usualManager) ?? address,
        destinationAddress: place.address,
        destinationPort: place.port,
        // On a call from a node, the SNI names a workload rather than what a client requested.
        serverName: caller?.peer == nil ? caller?.tls?.serverName.map { Array($0.utf8) } : nil, claims: claims))
  }
}

extension PolicyAttributes {
  /// The destination of a connection's calls: the key by which their attributes are cached.
  struct Place: Equatable {
    /// The generation of the serving state in which the workload index is valid.
    var generation: UInt64
    /// −1 for a gateway's listener.
    var localWorkload: Int
    var port: UInt16
  }

  /// Whether these cached attributes also describe a further request on the same connection.
  ///
  /// - Parameter client: the client's address as reported by proxies in front of the mesh.
  fileprivate func fits(_ client: [UInt8]?, _ claims: VerifiedClaims?) -> Bool {
    self.claims === claims && remoteAddress == (client ?? sourceAddress)
  }
}

extension ServingState {
  /// A workload of this node as the policies of others see it.
  struct LocalPeer {
    let identity: PeerIdentity
    let address: [UInt8]

    init(_ workload: LocalWorkload) {
      identity = PeerIdentity(workload.identity)
      address = IPAddress(workload.address)?.unmapped.bytes ?? []
    }
  }

  /// A call as the policies of a gateway's listener see it.
  func gatewayCall(
    _ request: InboundRequest?, from caller: DownstreamConnectionInfo, serverName: [UInt8]? = nil,
    _ claims: VerifiedClaims? = nil
  ) -> InboundCall<InboundRequest> {
    let place = PolicyAttributes.Place(generation: generation, localWorkload: -1, port: 0)
    let client = forwardedClient(request, by: manager(of: caller))
    if serverName == nil, let known = caller.cache.lastFacts, known.place == place, known.facts.fits(client, claims) {
      return InboundCall(request, known.facts)
    }
    let facts = PolicyAttributes(
      peer: caller.gatewayClient, sourceAddress: caller.ipBytes, remoteAddress: client ?? caller.ipBytes,
      destinationAddress: caller.localIPBytes, destinationPort: caller.localAddress.port ?? 0,
      serverName: serverName ?? caller.tls?.serverName.map { Array($0.utf8) }, claims: claims)
    if serverName == nil { caller.cache.lastFacts = (place, facts) }
    return InboundCall(request, facts)
  }

  fileprivate func forwardedClient(_ request: InboundRequest?, by manager: ConnectionManager) -> [UInt8]? {
    guard let request, manager.forwardedHops != nil else { return nil }
    return forwardedClient(request.head, by: manager)?.bytes
  }

  /// The client's address as reported by trusted proxies in front of the gateway; nil if there is no such report.
  func forwardedClient(_ head: RequestHead, by manager: ConnectionManager) -> IPAddress? {
    guard let hops = manager.forwardedHops, head.headers.contains(.forwardedFor) else { return nil }
    // A proxy may append its entry as a further line. The gateway's own entry, its peer's address, stands last.
    let field = head.headers.joined(.forwardedFor)
    func entry(_ hops: Int) -> IPAddress? { ForwardedAddress.client(field, trusting: hops).flatMap { IPAddress($0)?.unmapped } }
    let client = entry(hops)
    guard manager.mayLackGatewayEntry, hops > 0 else { return client }
    // If the gateway added no entry, the client may have forged this one. Trust it only if `x-envoy-external-address` agrees.
    let found = Names.externalAddress.flatMap { IPAddress(String(decoding: head.headers.joined($0), as: UTF8.self)) }
    return client != nil && client == found ? client : entry(hops - 1)
  }
}
