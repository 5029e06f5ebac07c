import MeshObjects
import Primitives
import SnapshotModel

/// Facts about the mesh and about the node that compiles: what the node was started with, and what Istio's MeshConfig says.
public struct MeshSettings: Sendable, Hashable {
  /// The settings that are copied into snapshots unchanged.
  public var snapshot: SnapshotSettings
  public var trustDomain: String
  public var domain: String {
    get { snapshot.domain }
    set { snapshot.domain = newValue }
  }
  public var rootNamespace = "istio-system"
  public var localAddress: String
  /// The node's address in the other IP family, on a dual-stack host.
  public var secondAddress: String?
  public var localLocality: Locality
  /// The node's own ports, which gateways must not open. Nil if unknown.
  public var nodePorts: NodePorts?
  /// Whether other namespaces are barred from weakening the root namespace's policies and filters.
  public var isolatesTenants = false
  /// The objects that guard every host name of the default gateway, whatever their namespace, because they did before an upgrade.
  public var guardsOfAllHosts: Set<ObjectKey> = []
  /// The namespaces delegated to teams, whose objects' effects are restricted by `TeamScope`.
  public var teams: Set<String> = []
  public var outboundPolicy = OutboundPolicy.allowAny
  /// Whether auto mTLS is on, so that mesh endpoints are called over mutual TLS unless configured otherwise.
  public var usesAutoMTLS = true
  public var keepAlive: TCPKeepAlive?
  /// The mesh-wide defaults for the traffic policy sections that a DestinationRule omits.
  public var trafficPolicy: DestinationRule.Blocks?
  public var locality: DestinationRule.LocalitySetting?
  public var exportTo = ExportDefaults()
  /// Whether applications of this node are called on loopback, wherever they registered.
  public var callsLocalhost = false
  /// Selects the namespaces that the mesh sees, by their labels; empty: all.
  public var discoverySelectors: [GatewayAPI.Selector] = []
  var clusterLocalHosts = ClusterLocalHosts()
  var authorizers: [String: ExternalAuthorizer] = [:]
  var telemetry = TelemetryDefaults()
  /// The log that `accessLogFile` names.
  var fileLog: RequestLog?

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
  /// Returns these settings overridden by a MeshConfig, except the trust domain, under which identities were issued.
  func applying(_ written: MeshConfiguration?) -> MeshSettings {
    guard let written else { return self }
    var settings = self
    settings.snapshot = snapshot.applying(written)
    settings.rootNamespace = written.rootNamespace ?? rootNamespace
    settings.teams.remove(settings.rootNamespace)
    settings.usesAutoMTLS = written.usesAutoMTLS ?? usesAutoMTLS
    settings.outboundPolicy = written.outboundPolicy.map { $0 == .allowAny ? .allowAny : .registryOnly } ?? outboundPolicy
    settings.keepAlive = written.keepAlive ?? keepAlive
    settings.trafficPolicy = written.trafficPolicy ?? trafficPolicy
    settings.locality = written.locality ?? locality
    settings.exportTo = ExportDefaults(written)
    settings.callsLocalhost = written.callsLocalhost
    settings.discoverySelectors = written.discoverySelectors
    settings.clusterLocalHosts = written.clusterLocalHosts
    settings.authorizers = written.authorizers
    settings.telemetry = written.telemetry
    if written.hasAccessLogFile, let file = written.accessLog.file {
      settings.fileLog = RequestLog(.file(file), format: written.accessLog.format)
    }
    return settings
  }

  /// Returns the restrictions on a team's namespace, or nil if the namespace is not delegated to a team.
  func teamScope(of namespace: String) -> TeamScope? { TeamScope(namespace, among: teams, domain: domain) }

  func isLocal(_ record: WorkloadRecord) -> Bool { record.node == snapshot.localNode && record.site == nil }

  /// Where an application of this node is called.
  func applicationAddress(of record: WorkloadRecord) -> String {
    guard callsLocalhost, isLocal(record), !record.isGateway else { return record.address }
    return record.address.contains(":") ? "::1" : "127.0.0.1"
  }

  /// The client label keys in the mesh-wide `failoverPriority` setting.
  var clientLabelKeys: Set<String> { Set((locality?.failoverPriority ?? []).map { String($0.prefix { $0 != "=" }) }) }
}

extension SnapshotSettings {
  fileprivate func applying(_ written: MeshConfiguration) -> SnapshotSettings {
    var settings = self
    settings.connectTimeout = written.connectTimeout ?? connectTimeout
    settings.pathNormalization = written.pathNormalization ?? pathNormalization
    settings.upgradesHTTP1 = written.upgradesHTTP1 ?? upgradesHTTP1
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
  /// Applies `retries` over `base`, which supplies the omitted fields. Nil keeps `base` unchanged.
  init(_ written: VirtualService.Retries?, over base: RetryPolicy) {
    self = base
    guard let written else { return }
    attempts = max(0, written.attempts)
    perTryTimeout = written.perTryTimeout.flatMap { $0 > .zero ? $0 : nil }
    if let retryOn = written.retryOn {
      let names = RetryOnNames.parse(retryOn)
      conditions = names.conditions
      implied = []
      statusCodes = names.statusCodes
    }
    avoidPreviousHosts = written.retryIgnorePreviousHosts
    remoteLocalities = written.retryRemoteLocalities
    if let backoff = written.backoff { self.backoff = backoff }
  }
}
