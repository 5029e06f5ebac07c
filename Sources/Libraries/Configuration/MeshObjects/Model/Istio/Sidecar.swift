/// What one proxy sees and how it listens (`networking.istio.io` Sidecar).
public struct Sidecar: Hashable, Sendable {
  /// nil: every workload of the namespace.
  public var workloadSelector: [String: String]?
  public var ingress: [Ingress]
  public var egress: [Egress]
  public var inboundConnectionPool: DestinationRule.ConnectionPool?
  public var outboundPolicy: OutboundPolicy?

  public struct Port: Hashable, Sendable {
    public var number: UInt16
    public var name: String
    /// The protocol. With `HTTP_PROXY`, the listener is an HTTP proxy for all ports of its hosts.
    public var `protocol`: String

    package static let proxy = "HTTP_PROXY"
    static let udp = "UDP"
  }
  /// How traffic reaches a listener. This mesh does not capture it, so only `none` opens a port without `bind`.
  public enum CaptureMode: String, CaseIterable, Hashable, Sendable {
    case byDefault = "DEFAULT"
    case iptables = "IPTABLES"
    case none = "NONE"
  }
  public struct Egress: Hashable, Sendable {
    /// nil for the catch-all listener, which covers what no other listener's port does.
    public var port: Port?
    public var bind: String?
    public var captureMode: CaptureMode
    public var hosts: [Host]

    /// A UDP listener does not affect the TCP port with the same number.
    package var isUDP: Bool { port?.protocol == Port.udp }
  }
  /// `namespace/host`; a leading `~` of the namespace excludes.
  public struct Host: Hashable, Sendable {
    /// `*`, `.`, `~` or a namespace.
    public var namespace: String
    public var name: String
    public var isExcluded: Bool
  }
  public struct Ingress: Hashable, Sendable {
    public var port: Port
    public var bind: String?
    public var captureMode: CaptureMode
    /// `127.0.0.1:8080`, or a `unix://` path; nil: the workload's address and the same port.
    public var defaultEndpoint: String?
    public var tls: Gateway.TLS?
    public var connectionPool: DestinationRule.ConnectionPool?

    /// Whether this entry opens a dedicated listener for the application, in addition to the node's mesh port.
    package var opensListener: Bool { bind != nil || captureMode == .none || tls != nil }
  }
  public enum OutboundPolicy: String, CaseIterable, Hashable, Sendable {
    case registryOnly = "REGISTRY_ONLY"
    case allowAny = "ALLOW_ANY"
  }
}

extension Sidecar {
  /// Whether the selector matches the labels; nil if the Sidecar has no selector and covers the whole namespace.
  package func selects(_ labels: [String: String]) -> Bool? {
    guard let workloadSelector, !workloadSelector.isEmpty else { return nil }
    return Labels.match(workloadSelector, labels)
  }
}
