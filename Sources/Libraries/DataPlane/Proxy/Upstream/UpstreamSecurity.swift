import CLinux
import Glibc
import Networking
import Primitives
import SnapshotModel
import Traffic

/// How the connection of one attempt is secured.
enum UpstreamSecurity: Equatable {
  case plain
  /// Plain text to an application of this node, from the address of its client.
  case transparent(client: IPAddress)
  /// mTLS to another node's mesh port, with the identity of a local workload (an index into the snapshot's).
  case mesh(Endpoint.MeshRoute, source: Int?)
  /// TLS to a server outside the mesh, which has to prove the name.
  case origination(serverName: String, tls: UpstreamTLS)
  /// TLS to an application on another node that terminates TLS itself, tunnelled through that node, which enforces the workload's
  /// policies.
  case carried(TLSCarrier.Way, serverName: String, tls: UpstreamTLS)
  /// mTLS to a gateway's own port, with the identity of a local workload.
  case gateway(Endpoint.GatewayRoute, source: Int?)
  /// ISTIO_MUTUAL to a server that is not a registered workload. `number` identifies the source in pool keys.
  case identified(UpstreamTLS, source: Int?, number: Int32)

  var meshRoute: Endpoint.MeshRoute? { if case .mesh(let route, _) = self { route } else { nil } }

  var isPlain: Bool { if case .plain = self { true } else { false } }

  /// TLS of a DestinationRule towards an endpoint outside the mesh.
  init(_ tls: UpstreamTLS, host: String, source: Int?, _ state: ServingState) {
    switch tls {
    case .automatic, .disabled: self = .plain
    case .istioMutual:
      let number = source.flatMap { state.sourceNumbers.indices.contains($0) ? state.sourceNumbers[$0] : nil }
      self = .identified(tls, source: source, number: number ?? -1)
    case .simple(let serverName, _, _, _, _), .mutual(let serverName, _, _, _, _, _, _):
      self = .origination(serverName: serverName ?? host, tls: tls)
    }
  }
}

extension UpstreamTLS {
  /// Whether the client's node originates TLS for the application. Traffic to other nodes always uses mTLS, even if it is
  /// disabled, since only that path enforces the workload's policies.
  var originates: Bool {
    switch self {
    case .automatic, .istioMutual, .disabled: false
    case .simple, .mutual: true
    }
  }

  /// Whether endpoints outside the mesh are called without TLS.
  var isPlainOutside: Bool {
    switch self {
    case .automatic, .disabled: true
    case .istioMutual, .simple, .mutual: false
    }
  }

  /// Files that certificates and keys are read from.
  var files: [String] {
    switch self {
    case .automatic, .disabled, .istioMutual: []
    case .simple(_, _, let authorities, _, let revocations): [authorities, revocations].compactMap { $0 }
    case .mutual(_, _, let authorities, let certificate, let key, _, let revocations):
      [authorities, certificate, key, revocations].compactMap { $0 }
    }
  }

  /// The names of which the server's certificate must hold one.
  func expectedPeer(_ serverName: String) -> ExpectedPeer {
    switch self {
    case .simple(let written, let names, let authorities, let insecure, _),
      .mutual(let written, let names, let authorities, _, _, let insecure, _):
      if insecure { return .any }
      if !names.isEmpty { return .names(names) }
      // With `sni`, Istio checks no name at all, so the tasks in its documentation create certificates with only a common name.
      return written != nil && authorities != nil ? .nameOrCommonName(serverName) : .names([serverName])
    default: return .any
    }
  }
}

extension UpstreamConnector {
  /// Begins to connect a socket: through the border for another site, from inside the caller's container if it has one, and
  /// otherwise from the host's network.
  private func connect(
    to address: SocketAddress, from origin: CallOrigin, _ security: UpstreamSecurity, _ state: ServingState
  ) throws(ProxyError.ConnectFailure) -> Socket {
    if let route = security.meshRoute?.site {
      // The connection outlives the request, whose state may be an earlier one.
      guard let foreign = worker.state.foreign else { throw .unreachable }
      return try foreign.connect(to: route)
    }
    guard address.ip == nil || address.port != 0 else { throw .refused }
    let callerNetwork = origin.network.flatMap(PrivateNetworks.at)
    // A container that has just left the mesh must not fall back to connecting from the host's network.
    if origin.network != nil, callerNetwork == nil { throw .unreachable }
    do throws(SystemError) {
      if let callerNetwork, callerNetwork.container != nil {
        return try callerNetwork.connect(outTo: address, from: origin.source(for: address))
      }
      // A Sidecar's `defaultEndpoint` may lead to loopback or a Unix socket, which no other host's address can call.
      if case .transparent(let client) = security, address.ip?.isLoopback == false || address.isInPrivateNetwork {
        return try TransparentProxy.connect(to: address, as: client)
      }
      if case .unix(let path) = address { return try HostRoots.inForce.connect(toSocket: path) }
      let source = origin.network == nil ? origin.source(for: address) : nil
      return try Socket.connect(to: address, from: source ?? state.clientAddresses.source(for: address))
    } catch {
      if error.code == EXDEV { throw .notGranted("socketRoots") }
      throw ProxyError.ConnectFailure(errno: error.code, isIPv6: address.ip?.unmapped.bytes.count == 16)
    }
  }

  /// Begins to connect, with the security asked for.
  func upstreamStream(
    to address: SocketAddress, _ security: UpstreamSecurity, _ state: ServingState, for content: TLSContent = .http1,
    keepAlive: TCPKeepAlive? = nil, from origin: CallOrigin = .node
  ) throws(ProxyError.ConnectFailure) -> ByteStream {
    func open() throws(ProxyError.ConnectFailure) -> Socket {
      if case .carried(let way, _, _) = security { return try carry(way, to: address, state) }
      return try connect(to: address, from: origin, security, state)
    }
    let opened =
      if let application = origin.application {
        try application.connect(to: address, asking: worker.listeners.userCheck.owners, by: open)
      } else {
        try open()
      }
    guard let socket = try? worker.shedder.budgeted(opened) else { throw .outOfFiles }
    if case .unix = address, state.options.refusesOwnSockets, NodeSockets.areReached(by: socket, at: address) {
      throw .unreachable
    }
    keepAlive?.apply(to: socket.descriptor)
    do throws(TLSError) {
      switch security {
      case .plain, .transparent: return ByteStream(socket)
      case .identified(let tls, let source, _):
        guard case .istioMutual(let serverName, let names) = tls else { throw TLSError.configuration("no ISTIO_MUTUAL") }
        let members = names.compactMap { try? SPIFFEID(parsing: $0) }.flatMap(state.names(of:))
        let stream = try ByteStream(
          socket, state.clientContext(of: source, latest: worker.state), serverName: serverName,
          expecting: names.isEmpty ? .any : .members(Set(members)))
        // Istio's sidecars select their filter chain by the `istio` ALPN names; other servers recognise only the last name.
        try stream.offer(protocols: content.protocols.map { "istio-\($0)" } + [MeshProtocol.tcp] + content.protocols)
        return stream
      case .mesh(let route, let source):
        return try ByteStream(
          socket, state.clientContext(of: source, latest: worker.state), serverName: route.serverName,
          expecting: .members(state.names(of: route.identity)))
      case .gateway(let route, let source):
        let stream = try ByteStream(
          socket, state.clientContext(of: source, latest: worker.state), serverName: route.serverName,
          expecting: .members(state.names(of: route.identity)))
        try stream.offer(protocols: content.protocols)
        return stream
      case .origination(let serverName, let tls), .carried(_, let serverName, let tls):
        guard let context = try state.tls.origination(tls, for: content)?.get() else {
          throw TLSError.configuration("no TLS settings for \(serverName)")
        }
        return try ByteStream(
          socket, context, serverName: serverName, expecting: tls.expectedPeer(serverName))
      }
    } catch {
      throw ProxyError.ConnectFailure(error)
    }
  }
}

extension ServingState {
  /// Uses the workload's latest certificate and trust bundle, because the call may have waited for minutes.
  fileprivate func clientContext(of source: Int?, latest: ServingState) throws(TLSError) -> TLSContext {
    if let source, tls.clients.indices.contains(source) {
      let workload = snapshot.localWorkloads[source]
      if latest !== self, let same = latest.localWorkload(key: snapshot.workloads[workload.workload].key),
        latest.snapshot.localWorkloads[same].identity == workload.identity, latest.tls.clients.indices.contains(same),
        let context = latest.tls.clients[same]
      {
        return context
      }
      if let context = tls.clients[source] { return context }
    }
    throw .noOwnCertificate
  }

  /// An identity, and the same workload in the trust domains that are taken for the mesh's own (Istio, `trustDomainAliases`).
  fileprivate func names(of identity: SPIFFEID) -> Set<SPIFFEID> {
    let aliases = snapshot.settings.workloadTLS.aliases
    guard !aliases.isEmpty, foreign?.trust[identity.trustDomain] == nil, let workload = identity.workload else {
      return [identity]
    }
    let others = aliases.compactMap { domain in
      try? SPIFFEID.workload(trustDomain: domain, namespace: workload.namespace, serviceAccount: workload.serviceAccount)
    }
    return Set(others).union([identity])
  }
}

extension ProxyError.ConnectFailure: Error {}

extension TCPKeepAlive {
  func apply(to descriptor: Int32) {
    _ = cl_set_keep_alive(descriptor, time.wholeSeconds, interval.wholeSeconds, Int32(clamping: probes ?? 0))
  }
}

extension Duration? {
  /// The duration in whole seconds, at least 1; 0 if it is nil.
  fileprivate var wholeSeconds: Int32 { map { Int32(clamping: max(1, $0.components.seconds)) } ?? 0 }
}
