import AdminProtocol
import Primitives

/// The bootstrap files and environment variables that point an xDS client at its node.
public struct Bootstrap {
  /// Envoy's cluster for the node's socket.
  static let serverCluster = "xds-grpc"
  /// gRPC's provider of the workload's certificate.
  static let certificateProvider = "default"
  /// gRPC servers ask for a listener of this name with their address.
  static let serverListenerPrefix = "xds.istio.io/grpc/lds/inbound/"
  /// Holds `namespace/name@node` for Envoy, so that workloads can share their routes.
  public static let workloadVariable = "MESH_WORKLOAD_KEY"

  private let socket: String
  private let directory: String
  private let id: String

  /// - Parameter directory: holds the files of the client.
  public init(socket: String, directory: String, id: String) {
    self.socket = socket
    self.directory = directory
    self.id = id
  }

  public var grpc: [UInt8] {
    let files: JSONValue = .object([
      "certificate_file": .string("\(directory)/\(WorkloadCredentials.chainFile)"),
      "private_key_file": .string("\(directory)/\(WorkloadCredentials.keyFile)"),
      "ca_certificate_file": .string("\(directory)/\(WorkloadCredentials.authoritiesFile)"),
      // Refresh often, since each node that joins adds a CA.
      "refresh_interval": .string("2s"),
    ])
    let server: JSONValue = .object([
      "server_uri": .string("unix://\(socket)"), "channel_creds": .array([.object(["type": .string("insecure")])]),
      // Ignore deletions: a restarted node does not know the clusters that the client's old routes still use.
      "server_features": .array([.string("xds_v3"), .string("ignore_resource_deletion")]),
    ])
    let provider: JSONValue = .object(["plugin_name": .string("file_watcher"), "config": files])
    return JSONValue.object([
      "xds_servers": .array([server]), "node": .object(["id": .string(id)]),
      "certificate_providers": .object([Self.certificateProvider: provider]),
      "server_listener_resource_name_template": .string(Self.serverListenerPrefix + "%s"),
    ]).text
  }

  /// Binary protobuf, which Envoy expects of a file that ends in `.pb`.
  public func envoy(isDelta: Bool, adminSocket: String) -> [UInt8] {
    var bootstrap = V3.Bootstrap()
    bootstrap.node.id = id
    bootstrap.node.cluster = id
    bootstrap.admin.address.pipe.path = adminSocket
    bootstrap.staticResources.clusters = [server]
    bootstrap.dynamicResources.cdsConfig = .aggregated
    bootstrap.dynamicResources.ldsConfig = .aggregated
    bootstrap.dynamicResources.adsConfig = V3.ApiConfigSource {
      $0.apiType = isDelta ? .deltaGrpc : .grpc
      $0.setNodeOnFirstMessageOnly = true
      $0.grpcServices = [Self.discoveryService]
    }
    bootstrap.bootstrapExtensions = [V3.TypedExtensionConfig("envoy.bootstrap.internal_listener", V3.InternalListener().packed)]
    let connections = V3.DownstreamConnectionsConfig { $0.maxActiveDownstreamConnections = XDSLimits.envoyConnectionsMax }
    bootstrap.overloadManager.resourceMonitors = [
      V3.ResourceMonitor("envoy.resource_monitors.global_downstream_max_connections", connections.packed)
    ]
    var layer = V3.RuntimeLayer()
    layer.name = "mesh"
    layer.staticLayer.fields = [
      "re2.max_program_size.error_level": V3.Value { $0.numberValue = Double(XDSLimits.regexProgramMax) }
    ]
    bootstrap.layeredRuntime.layers = [layer]
    return bootstrap.encoded
  }

  private var server: V3.Cluster {
    V3.Cluster(Self.serverCluster, at: V3.Address { $0.pipe.path = socket }, speaking: .http2)
  }

  /// Shortens the reconnect backoff, since Envoy would wait up to 30 s between attempts.
  private static var discoveryService: V3.GrpcService {
    V3.GrpcService {
      $0.envoyGrpc.clusterName = serverCluster
      $0.envoyGrpc.retryPolicy.retryBackOff.baseInterval = .milliseconds(250)
      $0.envoyGrpc.retryPolicy.retryBackOff.maxInterval = .seconds(2)
    }
  }
}
