/// The data plane of a workload that its node configures by xDS instead of proxying for it.
///
/// It is published as labels of the workload, which nodes of every version pass on.
public enum XDSRole: Sendable, Hashable {
  /// A proxyless gRPC client. Its inbound traffic still goes through its node.
  case grpcClient
  /// A proxyless gRPC server, which also terminates mutual TLS and enforces policies on its own ports.
  case grpcServer
  /// Envoy takes the calls of the mesh on `meshPort`, and those of the application on `outboundPort`.
  case envoySidecar(meshPort: UInt16, outboundPort: UInt16)
  case envoyGateway

  private static let roleLabel = "xds.mesh-node/role"
  private static let meshPortLabel = "xds.mesh-node/mesh-port"
  private static let outboundPortLabel = "xds.mesh-node/outbound-port"

  /// nil for a workload that its node proxies for.
  public init?(labels: [String: String]) {
    func port(_ label: String) -> UInt16? { labels[label].flatMap { UInt16($0) } }
    switch labels[Self.roleLabel] {
    case "grpc": self = .grpcClient
    case "grpc-server": self = .grpcServer
    case "envoy-gateway": self = .envoyGateway
    case "envoy":
      guard let mesh = port(Self.meshPortLabel), let outbound = port(Self.outboundPortLabel) else { return nil }
      self = .envoySidecar(meshPort: mesh, outboundPort: outbound)
    default: return nil
    }
  }

  public var labels: [String: String] {
    guard case .envoySidecar(let mesh, let outbound) = self else { return [Self.roleLabel: name] }
    return [Self.roleLabel: name, Self.meshPortLabel: "\(mesh)", Self.outboundPortLabel: "\(outbound)"]
  }

  public var name: String {
    switch self {
    case .grpcClient: "grpc"
    case .grpcServer: "grpc-server"
    case .envoySidecar: "envoy"
    case .envoyGateway: "envoy-gateway"
    }
  }

  public var isEnvoy: Bool { self != .grpcClient && self != .grpcServer }
}

extension WorkloadRecord {
  /// Where the workload's own data plane terminates mutual TLS for a port; nil when its node does.
  public func ownMeshListener(for port: Port) -> (address: String, port: UInt16)? {
    switch XDSRole(labels: labels) {
    case .envoySidecar(let meshPort, _): (meshAddress, meshPort)
    case .grpcServer where port.protocol == .grpc: (address, port.port)
    default: nil
    }
  }
}
