import HTTPCodec
import Networking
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

  /// The destination of its connection, where its requests do not name it: inside a CONNECT or behind a forwarded port.
  struct Destination {
    var host: [UInt8]
    var port: UInt16
  }
  var destination: Destination?
  /// The key of the endpoint whose own address it has called, as clients of a headless service do.
  var pinnedEndpoint: UInt64?
  /// It has called that endpoint as a workload of no headless service, so that neither VirtualServices nor health checks have a say.
  var callsWorkload = false
  /// The client has called an address that no service has, so each request's authority has to name the service.
  var routesByAuthority = false
  /// The address that a captured caller's servers are to see; nil where the kernel's choice for the node will do.
  var ownAddress: IPAddress?
  /// Of a captured connection from outside the mesh, the `WorkloadFacts.key` of the unit that listens at its port.
  var portOwner: String?
  /// The connection was captured on its way to a port that may speak HTTP, and has not shown yet that it does.
  var mayBeOpaque = false
  /// HTTP was detected inside an opaque connection.
  var isInner = false
  /// Which workload that connection was for, by `WorkloadFacts.key`; what its requests say of that does not count.
  var sourceKey: [UInt8]?

  /// At a gateway that asks for one, the client's own, verified.
  var certificate: Certificate?
  /// At a gateway's server of mode ISTIO_MUTUAL, the client's identity. It counts there only: further on, the gateway is the caller.
  var gatewayClient: PeerIdentity?
  /// The issuers that it showed, where the mesh's configuration has them told.
  var certificateIssuers: [Certificate] = []

  /// How its last request is written down, in the state of this number.
  var lastEntrance: (generation: UInt64, isGRPC: Bool, entrance: CallRecord.Entrance)?

  /// Where its requests go by, in the state of this number.
  fileprivate var lastGateway: (generation: UInt64, index: Int?)?

  /// Tells its connection from others of this process, once a log has asked (`%CONNECTION_ID%`).
  var connectionNumber: UInt64?

  /// Only where its manager limits its requests or its age.
  var use: ConnectionUse?
  /// Of a connection whose requests name their own ports, where patches bear on this node.
  var lastCalledPort: UInt16?
  /// Set just while a `GatewayResponse` begins the request that fetches its page.
  var redirectStatus: UInt16?

  private var madeCache: DownstreamCache?

  var cache: DownstreamCache {
    if let madeCache { return madeCache }
    let made = DownstreamCache(self)
    madeCache = made
    return made
  }

  /// While its connection is idle.
  func dropCache() { madeCache = nil }

  /// `x-forwarded-for` with its IP address; nil of a Unix socket.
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

  /// The gateway listener that requests go by, an index into the snapshot's; nil when there is none any more.
  func gateway(in state: ServingState) -> Int? {
    if let known = lastGateway, known.generation == state.generation { return known.index }
    guard let place = port.listener.gatewayPlace else { return nil }
    let index = state.snapshot.gateways.firstIndex { $0.place == place && (server.isEmpty || $0.server == server) }
    lastGateway = (state.generation, index)
    return index
  }

  /// Whether a request is for a host of another server than the one whose certificate the client was shown: its policies
  /// are not this connection's (RFC 9110 15.5.20). A host is that server's which names it most exactly. Only for connections
  /// that were shown one.
  func isMisdirected(_ head: borrowing RequestHead, _ gateway: Int, in state: ServingState) -> Bool {
    let bytes = head.headers.bytes
    if let known = cache.lastHost, known.generation == state.generation,
      Bytes.equal(bytes.span.extracting(head.host), known.host)
    {
      return known.isMisdirected
    }
    let host = head.headers.copy(head.host)
    let listener = state.snapshot.gateways[gateway]
    let own = listener.serverNames.filter { $0.admits(host) }.min(by: ServerNamePattern.isMoreSpecific)
    let isMisdirected = state.snapshot.gateways.contains { other in
      other.place == listener.place && other.server != server
        && other.serverNames.contains { name in
          name.admits(host) && own.map { ServerNamePattern.isMoreSpecific(name, $0) } ?? true
        }
    }
    cache.lastHost = (state.generation, host, isMisdirected)
    return isMisdirected
  }

  /// The port of a workload that one client's own connection leads to. A connection between nodes is no such: it carries the
  /// requests and tunnels of many.
  func ownTarget(in state: ServingState) -> InboundTarget? {
    if port.isMeshInbound { return isInner ? peer?.target(in: state) : nil }
    return port.isCapturedInbound ? state.capturedTarget(of: self) : state.ownTarget(of: port)
  }

  /// A request for the address of a container that is being replaced goes to its service. An opaque connection, and a member's
  /// call to another, mean that very instance. Returns false where that has ended.
  ///
  /// - Parameter source: the caller, as an index into the snapshot's `localWorkloads`.
  func followReplacement(in cluster: Cluster, of snapshot: MeshSnapshot, from source: Int?, isRequest: Bool) -> Bool {
    guard callsWorkload, let index = cluster.service, snapshot.services[index].isInReplacement else { return true }
    let pinned = cluster.endpoints.first { $0.key == pinnedEndpoint }
    let container = pinned.flatMap { IPAddress($0.address) }.flatMap(PrivateNetworks.at)?.container
    let called = localAddress.ip?.unmapped ?? .any
    let isFormer = container?.formerAddresses.contains(called) == true
    guard isRequest, source.map({ snapshot.localWorkloads[$0].ownService }) != index else {
      return !isFormer || container?.own.contains(called) == true
    }
    if pinned?.health != .healthy, isFormer || pinned?.health != .unhealthy { pinnedEndpoint = nil }
    return true
  }

  /// A caller that named one endpoint gets no other, unless its route leads to a cluster without that endpoint.
  func accepts(_ ticket: HostTicket, of cluster: Cluster) -> Bool {
    guard let pinnedEndpoint, ticket.key != pinnedEndpoint else { return true }
    return !cluster.endpoints.contains { $0.key == pinnedEndpoint }
  }
}
