/// Envoy's `tls_params`, patched into the TLS of a gateway's server. An empty or absent part stays as the Gateway has it.
public struct TLSParameters: Sendable, Hashable {
  public var needsTLS13: Bool?
  public var allowsTLS13: Bool?
  public var cipherSuites: [String] = []
  public var curves: [String] = []

  public init() {}

  public func applied(to role: GatewayListener.Role) -> GatewayListener.Role {
    switch role {
    case .https(let tls): .https(applied(to: tls))
    case .tls(let tls, let routes): .tls(applied(to: tls), routes)
    case .http, .passthrough, .autoPassthrough, .tcp, .udp: role
    }
  }

  private func applied(to written: ServerTLS) -> ServerTLS {
    var tls = written
    if let needsTLS13 { tls.minimum = needsTLS13 ? .tls13 : .tls12 }
    if let allowsTLS13 { tls.maximum = allowsTLS13 ? .tls13 : .tls12 }
    if !cipherSuites.isEmpty { tls.cipherSuites = cipherSuites }
    if !curves.isEmpty { tls.curves = curves }
    return tls
  }
}
