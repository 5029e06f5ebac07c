import Networking
import Primitives
import SnapshotModel
import Traffic

/// Where an endpoint is reached from here, and how.
struct EndpointAddress {
  var key: UpstreamKey
  var host: String
  var port: UInt16
  var security: UpstreamSecurity
  /// Other nodes always speak HTTP/2, other endpoints by the protocol of their port.
  var speaksHTTP2: Bool

  /// To an application of this node, in the protocol of its port.
  init(_ inboundAdmission: InboundAdmission, in state: ServingState) {
    key = UpstreamKey(source: -1, endpoint: inboundAdmission.target.endpoint, security: .plain)
    (host, port) = inboundAdmission.application(in: state)
    security = .plain
    speaksHTTP2 = inboundAdmission.target.protocol.isHTTP2
  }

  /// To an application of this node at an address, and with the TLS, that are written for something else.
  init(at address: SocketAddress, _ security: UpstreamSecurity, http2: Bool) {
    let text = address.description
    key = UpstreamKey(
      source: -1, endpoint: UpstreamKey.endpoint(text, 0), security: UpstreamKey.Security(security))
    host = text
    port = address.port ?? 0
    self.security = security
    speaksHTTP2 = http2
  }

  /// To where the client asked, without TLS.
  init(_ host: String, _ port: UInt16) {
    key = UpstreamKey(source: -1, endpoint: 0, security: .plain)
    self.host = host
    self.port = port
    security = .plain
    speaksHTTP2 = false
  }

  /// - Parameters:
  ///   - source: the calling workload, an index into the snapshot's local workloads.
  ///   - inboundAdmission: of an endpoint of this node.
  init(_ endpoint: Endpoint, in cluster: Cluster, source: Int?, _ inboundAdmission: InboundAdmission?, _ state: ServingState) {
    let reach = EndpointReach(
      endpoint, of: cluster.host, cluster.tls, cluster.protocol, cluster.connectionPool.http2, source: source, state)
    key = reach.key
    if key.source == state.outsideSource { state.fence.separate(&key, of: cluster.service) }
    if let own = inboundAdmission?.poolKey(of: key.endpoint) { key.endpoint = own }
    speaksHTTP2 = reach.speaksHTTP2
    if key.security == .mesh, let mesh = endpoint.mesh {
      host = mesh.address
      port = mesh.port
      security = .mesh(mesh, source: source)
    } else if !endpoint.isLocal, let mesh = endpoint.mesh, case .origination(let serverName, let tls) = key.security {
      host = mesh.address
      port = mesh.port
      let way = TLSCarrier.Way(
        endpoint: endpoint, source: source, service: cluster.service,
        timeout: endpoint.connectTimeout(cluster.connectionPool.connectTimeout),
        hasOtherEndpoint: cluster.endpoints.contains { $0.health == .healthy && $0.mesh?.address != mesh.address })
      security = .carried(way, serverName: serverName, tls: tls)
    } else if let gateway = endpoint.place.gateway, cluster.tls.isIstioMutual {
      host = endpoint.address
      port = endpoint.port
      security = .gateway(gateway, source: source)
    } else {
      // Without a `InboundAdmission` there is no address of an application of this node.
      let application = inboundAdmission?.addressed?.isUsual ?? true ? inboundAdmission?.application(in: state) : nil
      (host, port) = application ?? (endpoint.isLocal ? "" : endpoint.address, endpoint.port)
      security =
        endpoint.isLocal && !cluster.tls.originates
        ? .plain : UpstreamSecurity(cluster.tls, host: cluster.host, source: source, state)
    }
  }
}

extension EndpointAddress {
  /// Lets a workload of this node see a captured caller by that caller's address.
  mutating func showClient(_ caller: DownstreamConnectionInfo, to admission: InboundAdmission?, _ state: ServingState) {
    guard security.isPlain, let target = admission?.target, let client = state.clientAddresses.client(of: caller, at: target)
    else { return }
    security = .transparent(client: client)
  }
}

/// By what connections to an endpoint are kept: all that a request needs to know that finds one.
struct EndpointReach {
  var key: UpstreamKey
  var speaksHTTP2: Bool

  init(
    _ endpoint: Endpoint, of host: @autoclosure () -> String, _ tls: @autoclosure () -> UpstreamTLS, _ protocol: PortProtocol,
    _ http2: ConnectionPoolPolicy.HTTP2Use, source: Int?,
    _ state: ServingState
  ) {
    if !endpoint.isLocal, endpoint.mesh != nil {
      let number = source.flatMap { state.sourceNumbers.indices.contains($0) ? state.sourceNumbers[$0] : nil }
      // An application that ends TLS itself is reached by its node all the same.
      let isCarried = tls().originates
      let security = isCarried ? UpstreamKey.Security(UpstreamSecurity(tls(), host: host(), source: source, state)) : .mesh
      key = UpstreamKey(source: number ?? -1, endpoint: endpoint.place.poolKey, security: security)
      speaksHTTP2 = !isCarried || `protocol`.isHTTP2 || http2 == .always
    } else if !endpoint.isLocal, endpoint.place.gateway != nil, tls().isIstioMutual {
      let number = source.flatMap { state.sourceNumbers.indices.contains($0) ? state.sourceNumbers[$0] : nil }
      let security = UpstreamKey.Security.origination(serverName: endpoint.place.gateway?.serverName ?? "", tls: .istioMutual())
      key = UpstreamKey(source: number ?? -1, endpoint: endpoint.key, security: security)
      speaksHTTP2 = `protocol`.isHTTP2 || http2 == .always
    } else {
      // Within a node there is TLS only where the application itself ends it.
      let isPlain = endpoint.isLocal ? !tls().originates : tls().isPlainOutside
      let security = isPlain ? .plain : UpstreamKey.Security(UpstreamSecurity(tls(), host: host(), source: source, state))
      key = UpstreamKey(source: endpoint.isLocal ? -1 : state.outsideSource, endpoint: endpoint.key, security: security)
      speaksHTTP2 = `protocol`.isHTTP2 || http2 == .always
    }
  }
}
