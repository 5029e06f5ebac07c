import HTTPCodec
import Networking
import Primitives
import SnapshotModel

// The headers by which a proxy tells who has called it, and how (Istio, `gatewayTopology` and `proxyHeaders`).
extension Exchange {
  /// Overwrites the forwarding headers that a gateway's client sent. Returns false for a forwarding loop.
  @inline(__always) func writeGatewayHeaders() -> Bool {
    if !manager.keepsRequestID { head.headers.remove(.requestID) }
    if manager.defaults.gatewayClientCertificate != .alwaysForwardOnly { head.headers.remove(.forwardedClientCert) }
    // Determine the scheme for all later steps from the connection. The scheme that the client claims is not trusted.
    let isHTTPS = caller.isTLS || (trustsForwardedProtocol && cameByHTTPS)
    if head.isHTTPS != isHTTPS { head.setScheme(secure: isHTTPS) }
    if manager.forwardedHops == nil, caller.gatewayClient == nil {
      guard ForwardedHeaders.replace(in: self) else { return false }
      if manager.skipsForwardedFor { head.headers.remove(.forwardedFor) }
    } else {
      guard extendForwardedHeaders() else { return false }
    }
    tellPort()
    return true
  }

  /// Passes on the forwarding headers of a trusted proxy or of a client with a mesh identity. Returns false for a forwarding loop.
  private func extendForwardedHeaders() -> Bool {
    head.headers.removeAll { _, name in Bytes.hasPrefix(lowercase: name, Names.envoyPrefix) }
    guard appendForwardedFor() else { return false }
    tellExternalAddress()
    if !trustsForwardedProtocol { head.headers.set(caller.isTLS ? Names.forwardedHTTPS : Names.forwardedHTTP) }
    return true
  }

  /// Appends the client's address to `x-forwarded-for`. Returns false if the earlier entries show a forwarding loop.
  private func appendForwardedFor() -> Bool {
    guard !manager.skipsForwardedFor, let clientEntry = caller.forwardedFor else { return true }
    guard head.headers.contains(.forwardedFor) else {
      head.headers.add(clientEntry)
      return true
    }
    let earlierEntries = head.headers.joined(.forwardedFor)
    if earlierEntries.isEmpty {
      head.headers.set(clientEntry)
    } else {
      head.headers.set(Names.forwardedFor, earlierEntries + Array(", ".utf8) + clientEntry.value)
    }
    return !ForwardingLoop.isEvident(in: earlierEntries, from: clientEntry.value)
  }

  /// The client's address as reported by trusted proxies in front of this gateway; nil if there is no such report.
  var trustedClient: IPAddress? {
    // The first two conditions spare a copy of the head.
    isGateway && manager.forwardedHops != nil ? state.forwardedClient(head, by: manager) : nil
  }

  /// Whether a trusted proxy in front of this gateway has said by what protocol its client came.
  private var trustsForwardedProtocol: Bool {
    manager.forwardedHops != nil && head.headers.contains(.forwardedProto)
  }

  /// Whether a trusted proxy terminated the client's TLS. Its header cannot bypass the checks of the gateway's own TLS listener.
  private var cameByHTTPS: Bool {
    head.headers.text(.forwardedProto)?.lowercased() == "https"
      && !state.guardedTLSHosts.covers(head.headers.text(head.host).lowercased())
  }

  /// Adds the original host to `x-forwarded-host` when the host is rewritten (Istio, `xForwardedHost`).
  func tellHost(before authority: [UInt8]) {
    guard manager.defaults.headers.tellsHost else { return }
    let host = head.headers.copy(head.host)
    if host == authority { return }
    let earlierEntries = head.headers.joined(.forwardedHost)
    if earlierEntries == head.headers.copy(head.authority) { return }
    head.headers.set(Names.forwardedHost, earlierEntries.isEmpty ? host : earlierEntries + Array(", ".utf8) + host)
  }

  /// Sets `x-forwarded-port` at a gateway, unless a trusted proxy in front of it has (Istio, `xForwardedPort`).
  private func tellPort() {
    guard manager.defaults.headers.tellsPort, let port = caller.localAddress.port, let name = Names.forwardedPort else {
      return
    }
    if manager.forwardedHops != nil, head.headers.value(name) != nil { return }
    head.headers.set(name, Array(String(port).utf8))
  }

  /// Adds `x-envoy-external-address` at a gateway: the client as trusted proxies tell it, or else the connection's peer. No address
  /// counts as internal, as in Envoy without `internal_address_config`.
  private func tellExternalAddress() {
    guard let name = Names.externalAddress else { return }
    if let client = trustedClient {
      head.headers.add(name, client.description)
    } else if case .ip = caller.address {
      head.headers.add(name, caller.hostText)
    }
  }
}
