import HTTPCodec
import Networking
import Primitives
import SnapshotModel
import Telemetry
import Traffic

/// The client's end of a downstream connection, shared by all of its requests.
final class DownstreamConnectionInfo {
  let port: ListeningPort
  let address: SocketAddress
  /// Where it connected to.
  let localAddress: SocketAddress
  /// TLS is on, and ends here.
  let isTLS: Bool
  /// The gateway server whose certificate the client was shown (`GatewayListener.server`); empty without one.
  let server: String
  /// Its verified identity, on the mesh port: known after the handshake.
  var peer: MeshPeer?
  /// The TLS session, for logs and headers; nil without TLS, and before the handshake.
  var tls: TLSSession?
  /// Requests come as streams of one HTTP/2 connection.
  var isHTTP2 = false
  /// The calling node has said that it keeps this connection for one client.
  var isOfOneClient: Bool = false
  /// The number of the client's `ConnectionLogin` on this worker; 0 if it has none.
  var login: UInt32 = 0
  /// The key of the endpoint at which the client has logged in last. Only that one knows the login.
  var loginEndpoint: UInt64?

  /// The destination of a connection inside a CONNECT tunnel or from a forwarded port, whose requests do not name it.
  struct Destination {
    var host: [UInt8]
    var port: UInt16
  }
  var destination: Destination?
  /// The key of the endpoint that the client addressed directly, as clients of a headless service do.
  var pinnedEndpoint: UInt64?
  /// The client addressed a workload directly, not through a headless service, so VirtualServices and health checks do not apply.
  var callsWorkload = false
  /// The client has called an address that no service has, so each request's authority has to name the service.
  var routesByAuthority = false
  /// The source address for a captured client's upstream connections; nil lets the kernel choose.
  var ownAddress: IPAddress?
  /// For a captured connection from outside the mesh, the `WorkloadFacts.key` of the unit that listens on its port.
  var portOwner: String?
  /// The connection was captured on its way to a port that may speak HTTP, and has not shown yet that it does.
  var mayBeOpaque = false
  /// HTTP was detected inside an opaque connection.
  var isInner = false
  /// The source workload of the outer connection, by `WorkloadFacts.key`. What inner requests claim is ignored.
  var sourceKey: [UInt8]?

  /// The client's verified certificate, at a gateway that requests one.
  var certificate: Certificate?
  /// The client's identity at an ISTIO_MUTUAL gateway server. Upstream services see the gateway's identity instead.
  var gatewayClient: PeerIdentity?
  /// The issuer certificates that the client presented, if the mesh is configured to forward them.
  var certificateIssuers: [Certificate] = []

  /// The call record key of the last request, valid for one state generation.
  var lastEntrance: (generation: UInt64, isGRPC: Bool, entrance: CallRecord.Entrance)?

  /// The gateway listener that serves this connection's requests, valid for one state generation.
  fileprivate var lastGateway: (generation: UInt64, index: Int?)?

  /// The process-wide connection ID, assigned when a log first needs `%CONNECTION_ID%`.
  var connectionNumber: UInt64?

  /// Set only if the connection manager limits the connection's request count or age.
  var use: ConnectionUse?
  /// The last request's port, if requests name their own ports and EnvoyFilters patch this node.
  var lastCalledPort: UInt16?
  /// The status of an internal redirect, set only while a `GatewayResponse` starts the request for its error page.
  var redirectStatus: UInt16?

  private var madeCache: DownstreamCache?

  var cache: DownstreamCache {
    if let madeCache { return madeCache }
    let made = DownstreamCache(self)
    madeCache = made
    return made
  }

  /// Frees the cache while the connection is idle.
  func dropCache() { madeCache = nil }

  /// `x-forwarded-for` with the client's IP address; nil for a Unix socket.
  private(set) lazy var forwardedFor = address.ip.flatMap { HeaderLine(Names.forwardedFor, Array($0.description.utf8)) }
  var ipBytes: [UInt8] { cache.ipBytes }
  var localIPBytes: [UInt8] { cache.localIPBytes }
  var hostText: [UInt8] { cache.hostText }
  var addressText: String { cache.addressText }
  var localAddressText: String { cache.localAddressText }
  /// The verified identity, in the forms that policies match.
  private(set) lazy var identity = peer.map { PeerIdentity($0.identity, isForeign: $0.isForeign) }

  init(
    _ address: SocketAddress, connectedTo local: SocketAddress, isTLS: Bool, on port: ListeningPort, server: String = ""
  ) {
    self.port = port
    self.address = address
    localAddress = local
    self.isTLS = isTLS
    self.server = server
  }
}

extension DownstreamConnectionInfo {
  /// The client's address, for the record of a call that has no identity.
  var plainSource: PlainSources.Address {
    switch address.ip {
    case .v4(let address)?: PlainSources.Address(0, 0xFFFF << 32 | UInt64(address))
    case .v6(let high, let low)?: PlainSources.Address(high, low)
    case nil: .zero
    }
  }

  /// Its address and the one that it connected to, as a PROXY header.
  func proxyHeader(_ version: ProxyProtocolVersion) -> [UInt8] {
    var header = ProxyProtocol.unknown
    if case .ip(let source, let port) = address, case .ip(let target, let targetPort) = localAddress {
      header = ProxyProtocol(
        source: ProxyProtocol.End(address: source.unmapped.bytes, port: port),
        destination: ProxyProtocol.End(address: target.unmapped.bytes, port: targetPort))
    }
    var bytes: [UInt8] = []
    header.write(version == .v1 ? .v1 : .v2, into: &bytes)
    return bytes
  }

  /// The index of the snapshot's gateway listener that serves this connection; nil if it was removed.
  func gateway(in state: ServingState) -> Int? {
    if let known = lastGateway, known.generation == state.generation { return known.index }
    guard let place = port.listener.gatewayPlace else { return nil }
    let index = state.snapshot.gateways.firstIndexWithoutCopies { $0.place == place && (server.isEmpty || $0.server == server) }
    lastGateway = (state.generation, index)
    return index
  }

  /// Whether the request's host belongs to a server other than the one whose certificate the client was shown, and so has other
  /// policies (RFC 9110 15.5.20). The most specific match owns a host. Only for connections that were shown a certificate.
  func isMisdirected(_ head: borrowing RequestHead, _ gateway: Int, in state: ServingState) -> Bool {
    let bytes = head.headers.bytes
    if let known = cache.lastHost, known.generation == state.generation,
      Bytes.equal(bytes.span.extracting(head.host), known.host)
    {
      return known.isMisdirected
    }
    let host = head.headers.copy(head.host)
    let (place, names) = state.snapshot.gateways.lend(at: gateway) { ($0.place, $0.serverNames) }
    let bestOwnMatch = names.filter { $0.admits(host) }.min(by: ServerNamePattern.isMoreSpecific)
    let owner = state.snapshot.gateways.firstIndexWithoutCopies { other in
      other.place == place && other.server != server
        && other.serverNames.contains { name in
          name.admits(host) && bestOwnMatch.map { ServerNamePattern.isMoreSpecific(name, $0) } ?? true
        }
    }
    cache.lastHost = (state.generation, host, owner != nil)
    return owner != nil
  }

  /// The workload port of a connection that serves a single client. Connections between nodes have none, as they carry traffic of
  /// many.
  func ownTarget(in state: ServingState) -> InboundTarget? {
    if port.isMeshInbound { return isInner ? peer?.target(in: state) : nil }
    return port.isCapturedInbound ? state.capturedTarget(of: self) : state.ownTarget(of: port)
  }

  /// Redirects a request for the address of a container being replaced to its service. TCP connections and calls between the
  /// service's own instances need that exact container; returns false if it has exited.
  ///
  /// - Parameter source: the caller, as an index into the snapshot's `localWorkloads`.
  func followReplacement(in cluster: Cluster, of snapshot: MeshSnapshot, from source: Int?, isRequest: Bool) -> Bool {
    guard callsWorkload, let index = cluster.service, snapshot.services[index].isInReplacement else { return true }
    let pinned = cluster.endpoints.first { $0.key == pinnedEndpoint }
    let container = pinned.flatMap { IPAddress($0.address) }.flatMap(PrivateNetworks.at)?.container
    let called = localAddress.ip?.unmapped ?? .any
    let isFormerAddress = container?.formerAddresses.contains(called) == true
    let needsExactContainer: Bool = !isRequest || source.map({ snapshot.localWorkloads[$0].ownService }) == index
    if needsExactContainer { return !isFormerAddress || container?.own.contains(called) == true }
    // A request stays with a healthy container, and with an unhealthy one that it has called at its present address.
    // Any other request loses its pin, so that the load balancer picks an endpoint of the service.
    let keepsPin: Bool = pinned?.health == .healthy || (!isFormerAddress && pinned?.health == .unhealthy)
    if !keepsPin { pinnedEndpoint = nil }
    return true
  }

  /// Whether the picked endpoint is acceptable. A pinned client gets only its endpoint, unless the cluster lacks it.
  func accepts(_ pick: PickResult, of cluster: Cluster) -> Bool {
    guard let pinnedEndpoint, pick.key != pinnedEndpoint else { return true }
    return !cluster.endpoints.contains { $0.key == pinnedEndpoint }
  }
}

extension [GatewayListener] {
  /// `firstIndex(where:)` would copy every listener for each new connection, at about 2,000 instructions each.
  fileprivate func firstIndexWithoutCopies(where matches: (GatewayListener) -> Bool) -> Int? {
    indices.first { lend(at: $0, to: matches) }
  }
}
