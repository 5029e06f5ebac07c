import MeshObjects
import Primitives
import SnapshotModel

/// Facts about the mesh and about the node that compiles: what the node was started with, and what Istio's MeshConfig says.
public struct MeshSettings: Sendable, Hashable {
  /// What snapshots hold as it is.
  public var snapshot: SnapshotSettings
  public var trustDomain: String
  public var domain: String {
    get { snapshot.domain }
    set { snapshot.domain = newValue }
  }
  public var rootNamespace = "istio-system"
  public var localAddress: String
  /// Of the other family, on a dual-stack host.
  public var secondAddress: String?
  public var localLocality: Locality
  /// Ports that gateways leave alone; nil: nobody says.
  public var nodePorts: NodePorts?
  /// Whether only the root namespace and its own can put policies on the node's gateway by a selector.
  public var isolatesTenants = false
  /// Namespaces whose objects reach no further than `TeamReach` lets them.
  public var teams: Set<String> = []
  public var outboundPolicy = OutboundPolicy.allowAny
  /// Whether endpoints of the mesh are called by mTLS where nothing says how.
  public var usesAutoMTLS = true
  public var keepAlive: TCPKeepAlive?
  public var upgradesHTTP1 = false
  /// Fills the blocks that a DestinationRule leaves out.
  public var trafficPolicy: DestinationRule.Blocks?
  public var locality: DestinationRule.LocalitySetting?
  public var exportTo = ExportDefaults()
  /// Whether applications of this node are called on loopback, wherever they registered.
  public var callsLocalhost = false
  /// Selects the namespaces that the mesh sees, by their labels; empty: all.
  public var discoverySelectors: [GatewayAPI.Selector] = []
  var clusterLocalHosts: ClusterLocalHosts = .init()
  var authorizers: [String: ExternalAuthorizer] = [:]
  var telemetry = TelemetryDefaults()
  /// `accessLogFile` is written.
  var hasAccessLogFile = false

  public enum OutboundPolicy: String, Sendable, Hashable { case allowAny, registryOnly }

  public typealias ExportDefaults = Visibility.Defaults

  public init(cluster: String, trustDomain: String, localNode: NodeName, localAddress: String, localLocality: Locality) {
    snapshot = SnapshotSettings(cluster: cluster, localNode: localNode)
    self.trustDomain = trustDomain
    self.localAddress = localAddress
    self.localLocality = localLocality
  }
}

extension MeshSettings {
  /// These settings with what a MeshConfig says instead. The trust domain stays: identities were issued under it.
  func applying(_ written: MeshConfiguration?) -> MeshSettings {
    guard let written else { return self }
    var settings = self
    settings.snapshot = snapshot.applying(written)
    settings.rootNamespace = written.rootNamespace ?? rootNamespace
    settings.teams.remove(settings.rootNamespace)
    settings.usesAutoMTLS = written.usesAutoMTLS ?? usesAutoMTLS
    settings.outboundPolicy = written.outboundPolicy.map { $0 == .allowAny ? .allowAny : .registryOnly } ?? outboundPolicy
    settings.keepAlive = written.keepAlive ?? keepAlive
    settings.upgradesHTTP1 = written.upgradesHTTP1 ?? upgradesHTTP1
    settings.trafficPolicy = written.trafficPolicy ?? trafficPolicy
    settings.locality = written.locality ?? locality
    settings.exportTo = ExportDefaults(written)
    settings.callsLocalhost = written.callsLocalhost
    settings.discoverySelectors = written.discoverySelectors
    settings.clusterLocalHosts = written.clusterLocalHosts
    settings.authorizers = written.authorizers
    settings.telemetry = written.telemetry
    settings.hasAccessLogFile = written.hasAccessLogFile
    return settings
  }

  /// What a MeshConfig asks for that a node cannot change while it runs.
  func findings(of written: MeshConfiguration?) -> [Finding] {
    guard let domain = written?.trustDomain, domain != trustDomain else { return [] }
    return [
      Finding(
        severity: .warning, code: Finding.Code.notEnforced, object: MeshConfiguration.key.description,
        path: .root / "data" / "mesh",
        reason: "trustDomain \(domain) is ignored: identities are issued under \(trustDomain)",
        hint: "set trustDomain in cluster.json before the first start, or: mesh-node site domain NAME")
    ]
  }

  /// Nil for a namespace that is no team's.
  func reach(of namespace: String) -> TeamReach? { TeamReach(namespace, among: teams, domain: domain) }

  func isLocal(_ record: WorkloadRecord) -> Bool { record.node == snapshot.localNode && record.site == nil }

  /// Where an application of this node is called.
  func applicationAddress(of record: WorkloadRecord) -> String {
    guard callsLocalhost, isLocal(record), !record.isGateway else { return record.address }
    return record.address.contains(":") ? "::1" : "127.0.0.1"
  }

  /// Keys of client labels that decide how near an endpoint is, where the mesh says so for every service.
  var clientLabelKeys: Set<String> { Set((locality?.failoverPriority ?? []).map { String($0.prefix { $0 != "=" }) }) }
}

extension SnapshotSettings {
  fileprivate func applying(_ written: MeshConfiguration) -> SnapshotSettings {
    var settings = self
    settings.connectTimeout = written.connectTimeout ?? connectTimeout
    settings.pathNormalization = written.pathNormalization ?? pathNormalization
    settings.defaultRetry = RetryPolicy(written.httpRetry, over: defaultRetry)
    settings.inboundRetry = RetryPolicy(written.inboundRetry, over: inboundRetry)
    settings.tlsDefaults = written.tlsDefaults
    settings.workloadTLS.aliases.formUnion(written.trustDomainAliases)
    settings.workloadTLS.authorities = written.caCertificates
    settings.workloadTLS.curves = written.meshCurves
    settings.protocolDetectionTimeout = written.protocolDetectionTimeout
    settings.dnsRefreshRate = written.dnsRefreshRate ?? dnsRefreshRate
    if written.accessLog.file != nil { settings.accessLog = written.accessLog }
    settings.mergesApplicationMetrics = written.mergesApplicationMetrics
    settings.proxy = written.proxy
    return settings
  }
}

extension RetryPolicy {
  /// `retries` as written, over a policy that says what is left out; nil leaves that one.
  init(_ written: VirtualService.Retries?, over base: RetryPolicy) {
    self = base
    guard let written else { return }
    attempts = max(0, written.attempts)
    perTryTimeout = written.perTryTimeout.flatMap { $0 > .zero ? $0 : nil }
    if let retryOn = written.retryOn {
      let words = RetryWords.parse(retryOn)
      conditions = words.conditions
      implied = []
      statusCodes = words.statusCodes
    }
    avoidPreviousHosts = written.retryIgnorePreviousHosts
    remoteLocalities = written.retryRemoteLocalities
    if let backoff = written.backoff { self.backoff = backoff }
  }
}
