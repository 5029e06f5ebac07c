/// An additional listener that a Sidecar opens for a workload (Istio, Sidecar `egress` and `ingress`).
public struct WorkloadListener: Sendable, Hashable {
  /// An IP address, or `unix://` with a path.
  public var bind: String
  public var port: UInt16
  public var role: Role

  public enum Role: Sendable, Hashable {
    /// An HTTP proxy for all ports of the hosts in the listener's own route table (`HTTP_PROXY`).
    case proxy(table: Int)
    /// HTTP requests for this port, routed by host in the listener's own route table.
    case http(table: Int)
    /// Opaque connections to one host in the listener's own route table.
    case tcp(table: Int, host: String)
    /// TLS passthrough, routed by SNI in the listener's own route table.
    case tls(table: Int)
    /// To the workload's application: `cluster` is an index into `MeshSnapshot.inbound`.
    case inbound(speaks: PortProtocol, cluster: Int, tls: ServerTLS?)
  }

  public init(bind: String, port: UInt16, role: Role) {
    self.bind = bind
    self.port = port
    self.role = role
  }

  /// Index into `MeshSnapshot.outbound` and `MeshSnapshot.tcp`; nil for connections to the workload.
  public var table: Int? {
    switch role {
    case .proxy(let table), .http(let table), .tcp(let table, _), .tls(let table): table
    case .inbound: nil
    }
  }

  /// Whether the listener receives plaintext HTTP from the first byte.
  public var isPlainHTTP: Bool {
    switch role {
    case .proxy, .http: true
    case .tcp, .tls: false
    case .inbound(let speaks, _, let tls): tls == nil && speaks.isDeclaredHTTP
    }
  }
}
