import HTTPCodec
import Networking
import Primitives
import SnapshotModel

// The headers that a proxy writes and trusts, as the MeshConfig sets them (Istio, `gatewayTopology` and `proxyHeaders`).
extension Exchange {
  private var written: ProxyDefaults.Headers { manager.defaults.headers }

  /// The client's address as the proxies in front of this gateway tell it; nil where none is trusted or none says.
  var trustedClient: IPAddress? {
    // The first two conditions spare a copy of the head.
    isGateway && manager.forwardedHops != nil ? state.forwardedClient(head, by: manager) : nil
  }

  /// Whether a trusted proxy in front of this gateway has said by what protocol its client came.
  var trustsForwardedProtocol: Bool {
    manager.forwardedHops != nil && head.headers.contains(.forwardedProto)
  }

  /// Applies at gateways.
  var keepsClientCertificateField: Bool { manager.defaults.gatewayClientCertificate == .alwaysForwardOnly }

  /// Adds the host that a client asked for to `x-forwarded-host`, where another takes its place (Istio, `xForwardedHost`).
  func tellHost(before authority: [UInt8]) {
    guard written.tellsHost else { return }
    let host = head.headers.copy(head.host)
    if host == authority { return }
    let said = head.headers.joined(.forwardedHost)
    if said == head.headers.copy(head.authority) { return }
    head.headers.set(Names.forwardedHost, said.isEmpty ? host : said + Array(", ".utf8) + host)
  }

  /// Sets `x-forwarded-port` at a gateway, unless a trusted proxy in front of it has (Istio, `xForwardedPort`).
  func tellPort() {
    guard written.tellsPort, let port = caller.localAddress.port, let name = Names.forwardedPort else { return }
    if manager.forwardedHops != nil, head.headers.value(name) != nil { return }
    head.headers.set(name, Array(String(port).utf8))
  }

  /// Adds `x-envoy-external-address` at a gateway: the client as trusted proxies tell it, or else the connection's peer. No address
  /// counts as internal, as in Envoy without `internal_address_config`.
  func tellExternalAddress() {
    guard let name = Names.externalAddress else { return }
    if let client = trustedClient {
      head.headers.add(name, client.description)
    } else if case .ip = caller.address {
      head.headers.add(name, caller.hostText)
    }
  }

  /// Adds the id by which `mesh-node explain` finds a failed request.
  func tellRequestID(_ response: inout HeaderBlock) {
    guard !response.contains(.requestID), let id = head.headers.value(.requestID) else { return }
    response.add(Names.requestID, head.headers.copy(id))
  }

  /// Sets `server`, or leaves the application's.
  func nameServer(_ headers: inout HeaderBlock) {
    if written.keepsServer { return }
    if let name = written.server {
      headers.set(Names.server, Array(name.utf8))
    } else if peers.inbound != nil || isGateway {
      headers.set(Names.serverIstioEnvoy)
    } else {
      headers.set(Names.serverEnvoy)
    }
  }
}

extension RequestParser.UnderscoreAction {
  init(_ written: HeadersWithUnderscores) {
    switch written {
    case .allow: self = .allow
    case .reject: self = .reject
    case .drop: self = .drop
    }
  }
}

extension PathNormalization {
  init(_ mode: PathNormalizationMode) {
    switch mode {
    case .none: self = .none
    case .byDefault, .base: self = .base
    case .mergeSlashes: self = .mergeSlashes
    case .decodeAndMergeSlashes: self = .decodeAndMergeSlashes
    }
  }
}
