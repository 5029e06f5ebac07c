/// The inputs, other than policies, that decide whether an open connection ends. Processes of different versions exchange them.
public struct ConnectionEndings: Sendable, Hashable, Codable {
  /// A port of an unhealthy workload that is configured to have its connections closed when unhealthy.
  public struct DownEndpoint: Sendable, Hashable, Codable {
    /// `Endpoint.key`.
    public let endpoint: UInt64
    /// The name of the service whose check fails; nil for all.
    public let service: String?

    public init(_ endpoint: UInt64, service: String?) {
      self.endpoint = endpoint
      self.service = service
    }
  }

  public var down: Set<DownEndpoint> = []
  /// By floating address, the node that holds it or was the last to hold it.
  public var holders: [String: String] = [:]
  /// Workloads whose connections outlast their registration, by `WorkloadFacts.key`.
  public var detached: Set<String> = []

  public init() {}

  func isDown(_ endpoint: UInt64, inService name: String) -> Bool {
    down.contains(DownEndpoint(endpoint, service: nil)) || down.contains(DownEndpoint(endpoint, service: name))
  }

  func movedAddresses(since old: ConnectionEndings) -> [String] {
    holders == old.holders ? [] : holders.filter { (old.holders[$0.key] ?? $0.value) != $0.value }.map(\.key)
  }

  /// Whether the connections of a listener that has gone stay until they end by themselves.
  func spares(_ listener: ProxyListener) -> Bool {
    switch listener.kind {
    case .outbound(let workload), .captured(let workload), .forward(let workload, _, _), .sidecar(let workload, _, _):
      detached.contains(workload)
    case .capturedInbound: !detached.isEmpty
    case .gateway, .udpGateway, .meshInbound, .names: false
    }
  }
}
