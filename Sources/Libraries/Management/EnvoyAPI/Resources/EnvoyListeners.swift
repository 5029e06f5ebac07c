import Primitives
import SnapshotModel

/// The listeners of one Envoy, with the routes, clusters and secrets that no other client shares.
struct EnvoyListeners {
  let workload: LocalWorkload
  let inputs: ResourceInputs
  let translation: Translation
  var listeners: [Resource] = []
  var routes: [V3.RouteConfiguration] = []
  var clusters: [V3.Cluster] = []
  var secrets: [V3.Secret] = []

  static let inboundPrefix = "inbound|"
  static var tlsInspector: V3.ListenerFilter { .init("envoy.filters.listener.tls_inspector", V3.TlsInspector().packed) }

  var snapshot: MeshSnapshot { inputs.snapshot }

  /// Matches the identity of any workload of the mesh.
  var meshClients: [V3.StringMatcher] {
    snapshot.settings.workloadTLS.aliases.union([workload.identity.trustDomain]).sorted().map { domain in
      V3.StringMatcher { $0.prefix = "spiffe://\(domain)/ns/" }
    }
  }

  static func listener(_ name: String, on address: V3.Address, _ chains: [V3.FilterChain]) -> V3.Listener {
    V3.Listener {
      $0.name = name
      $0.address = address
      // With SO_REUSEPORT, Envoy would share a port that the node has open instead of failing.
      $0.enableReusePort = false
      $0.filterChains = chains
    }
  }

  /// Builds an HTTP connection manager without routes.
  func manager(_ name: String, removing: [String] = [], filters: [V3.HttpFilter], telemetry settings: TelemetrySettings?)
    -> V3.HttpConnectionManager
  {
    let headers = snapshot.settings.proxy.headers
    let router = V3.Router { $0.suppressEnvoyHeaders = headers.leavesOutDebug }
    let meshHeaders = [EnvoyRoute.sourceHeader, EnvoyRoute.serviceHeader, "x-mesh-header-case"]
    var manager = V3.HttpConnectionManager()
    manager.statPrefix = name
    // Nodes trust these response headers, so they are removed before a client sees them.
    let ofResponses = meshHeaders + ["x-mesh-reason-phrase", "x-mesh-not-processed", "x-mesh-not-switched"]
    manager.httpFilters =
      [V3.HttpFilter("mesh-headers", removing: meshHeaders + removing, fromResponses: ofResponses)] + filters + [
        .router(router)
      ]
    manager.serverName = headers.server ?? "istio-envoy"
    if headers.keepsServer { manager.serverHeaderTransformation = .passThrough }
    manager.generateRequestId = !headers.leavesOutRequestID
    manager.streamIdleTimeout = .zero
    manager.upgradeConfigs = [V3.UpgradeConfig { $0.upgradeType = "websocket" }]
    manager.httpProtocolOptions.acceptHttp10 = true
    manager.http2ProtocolOptions.allowConnect = true
    manager.stripTrailingHostDot = true
    let paths = snapshot.settings.pathNormalization
    manager.normalizePath = paths != .none
    manager.mergeSlashes = paths == .mergeSlashes || paths == .decodeAndMergeSlashes
    manager.pathWithEscapedSlashesAction = paths == .decodeAndMergeSlashes ? .unescapeAndForward : .keepUnchanged
    let telemetry = EnvoyTelemetry(settings: settings, workload: workload, translation: translation)
    manager.accessLog = telemetry.accessLogs
    if let tracing = telemetry.tracing { manager.tracing = tracing }
    return manager
  }

  /// Builds an HTTP connection manager that gets the routes of the same name from RDS.
  func routingManager(_ name: String, filters: [V3.HttpFilter]) -> V3.HttpConnectionManager {
    let all = filters + [.faults, V3.HttpFilter(EnvoyRoute.corsFilter, V3.Cors().packed)]
    // Only Envoy's router may set this header, which holds the path before a rewrite.
    var manager = manager(name, removing: ["x-envoy-original-path"], filters: all, telemetry: workload.telemetry?.client)
    manager.rds.configSource = .aggregated
    manager.rds.routeConfigName = name
    return manager
  }

  func forwardClientCertificate(_ mode: ForwardedClientCertificate, in manager: inout V3.HttpConnectionManager) {
    switch mode {
    case .undefined, .sanitize: return
    case .forwardOnly: manager.forwardClientCertDetails = .forwardOnly
    case .appendForward: manager.forwardClientCertDetails = .appendForward
    case .sanitizeSet: manager.forwardClientCertDetails = .sanitizeSet
    case .alwaysForwardOnly: manager.forwardClientCertDetails = .alwaysForwardOnly
    }
    let details = snapshot.settings.proxy.headers.certificateDetails
    manager.setCurrentClientCertDetails.subject = details.subject
    manager.setCurrentClientCertDetails.uri = details.uri
    manager.setCurrentClientCertDetails.dns = details.dns
    manager.setCurrentClientCertDetails.cert = details.certificate ?? workload.isGateway
    manager.setCurrentClientCertDetails.chain = details.chain && workload.isGateway
  }
}
