import Primitives
import SnapshotModel

extension MeshConfiguration: FieldDecodable {
  init(_ fields: inout Fields) {
    trustDomain = fields.text("trustDomain")
    trustDomainAliases = fields.strings("trustDomainAliases")
    rootNamespace = fields.text("rootNamespace")
    usesAutoMTLS = fields.bool("enableAutoMtls")
    outboundPolicy = (fields.object("outboundTrafficPolicy") as Outbound?)?.mode
    connectTimeout = fields.duration("connectTimeout")
    keepAlive = (fields.object("tcpKeepalive") as KeepAliveFields?)?.policy
    upgradesHTTP1 = (fields.name("h2UpgradePolicy") as UpgradePolicy?).map { $0 == .upgrade }
    protocolDetectionTimeout = fields.duration("protocolDetectionTimeout", min: .zero).flatMap { $0 > .zero ? $0 : nil }
    dnsRefreshRate = fields.duration("dnsRefreshRate")
    callsLocalhost = fields.object("inboundTrafficPolicy") { $0.name("mode") } == InboundMode.localhost
    pathNormalization = fields.object("pathNormalization") { $0.name("normalization") }
    httpRetry = fields.object("defaultHttpRetryPolicy")
    inboundRetry = fields.object("defaultInboundHttpRetryPolicy")
    trafficPolicy = fields.object("defaultTrafficPolicy") { policy in
      DestinationRule.Blocks(
        loadBalancer: nil, connectionPool: policy.object("connectionPool"), outlierDetection: policy.object("outlierDetection"),
        tls: nil)
    }
    locality = fields.object("localityLbSetting")
    serviceExportTo = fields.strings("defaultServiceExportTo")
    virtualServiceExportTo = fields.strings("defaultVirtualServiceExportTo")
    destinationRuleExportTo = fields.strings("defaultDestinationRuleExportTo")
    clusterLocalHosts = ClusterLocalHosts(of: &fields)
    discoverySelectors = fields.list("discoverySelectors")
    _ = fields.object("serviceEntryVisibility") as EntryVisibility?
    mergesApplicationMetrics = fields.bool("enablePrometheusMerge") ?? true
    tlsDefaults = fields.object("tlsDefaults") ?? TLSDefaults()
    meshCurves = (fields.object("meshMTLS") as MeshTLS?)?.curves ?? []
    let authorities: [CertificateData] = fields.list("caCertificates")
    caCertificates = authorities.compactMap(\.authority)
    let bundles = caCertificates.bundleURLs.count
    if bundles > ConfigLimits.trustBundleURLsMax {
      fields.error("caCertificates", "\(bundles) SPIFFE bundles; at most \(ConfigLimits.trustBundleURLsMax) are fetched")
    }
    let providers: [ExtensionProvider] = fields.list("extensionProviders")
    let defaults: DefaultProviders? = fields.object("defaultProviders")
    accessLog = AccessLog(&fields)
    hasAccessLogFile = accessLog.file?.isEmpty == false
    telemetry = TelemetryDefaults(providers, defaults ?? DefaultProviders(), lines: accessLog.format)
    accessLog.use(telemetry)
    proxy = fields.object("defaultConfig") ?? ProxyDefaults()
    telemetry.tracer = (fields.object("defaultConfig") as ProxyTracing?)?.tracer ?? TelemetryDefaults.Tracer()
    telemetry.use(proxyMetadata: fields.tree("defaultConfig")["proxyMetadata"].textMap)
    if fields.bool("enableTracing") == false { telemetry.tracer.byDefault = nil }
    authorizers = Dictionary(providers.compactMap { item in item.authorizer.map { (item.name, $0) } }) { first, _ in first }
    check(&fields)
    checkProviders(providers, &fields)
    noteOthers(&fields)
  }

  private mutating func check(_ fields: inout Fields) {
    for (name, retry) in [("defaultHttpRetryPolicy", httpRetry), ("defaultInboundHttpRetryPolicy", inboundRetry)] {
      if let retry { RetryOnNames.check(retry, at: fields.path / name, into: &fields.report) }
    }
    let exports = [
      ("defaultServiceExportTo", serviceExportTo), ("defaultVirtualServiceExportTo", virtualServiceExportTo),
      ("defaultDestinationRuleExportTo", destinationRuleExportTo),
    ]
    for (name, list) in exports {
      if list.count > 1 && (list.contains("*") || list.contains("~")) {
        fields.error(name, "cannot have '*' or '~' together with other entries")
      }
    }
    if let rootNamespace, !NameForm.isLabel(rootNamespace) { fields.error("rootNamespace", "not a namespace") }
    for (index, alias) in trustDomainAliases.enumerated() {
      do throws(NameError) { try SPIFFEID.checkTrustDomain(alias.utf8) } catch {
        fields.report.error((fields.path / "trustDomainAliases")[index], "not a trust domain: \(error.description)")
      }
    }
  }

  private func checkProviders(_ providers: [ExtensionProvider], _ fields: inout Fields) {
    let path = fields.path / "extensionProviders"
    for (index, provider) in providers.enumerated() {
      if providers[..<index].contains(where: { $0.name == provider.name }) {
        fields.report.error(path[index] / "name", "'\(provider.name.prefix(80))' stands twice")
      }
    }
    let defaults = fields.path / "defaultProviders"
    let byField = [
      ("tracing", telemetry.tracing), ("metrics", telemetry.metrics), ("accessLogging", telemetry.accessLogging),
    ]
    for (field, names) in byField {
      for (index, name) in names.enumerated() where telemetry.provider(name) == nil {
        let meant = Spelling.nearest(to: name, among: telemetry.providers.keys.sorted())
        fields.report.warning(
          (defaults / field)[index], "there is no provider '\(name.prefix(80))' in extensionProviders",
          hint: meant.map { "did you mean \($0)?" }, code: Code.invalidTelemetryProvider)
      }
    }
  }

  /// Reports the valid fields that this mesh does not act on, with the consequence of each.
  private mutating func noteOthers(_ fields: inout Fields) {
    for (name, consequence) in Self.unread { fields.note(name, consequence) }
    for (name, usual, consequence) in Self.ofIngresses {
      // Accept a value of any type, because YAML parses the mode OFF as the boolean false.
      guard let node = fields.value(name), !usual.contains(DocumentTree(node).text ?? "") else { continue }
      fields.report.notEnforced(fields.path / name, consequence)
    }
    fields.noteIdle(
      "proxyListenPort", "proxyInboundListenPort", "proxyHttpPort", "serviceScopeConfigs", "configSources",
      "enableEnvoyAccessLogService", "disableEnvoyListenerLog", "verifyCertificateAtClient", "thriftConfig", "hboneIdleTimeout")
    fields.noteRetired(
      "mixerCheckServer", "mixerReportServer", "disablePolicyChecks", "policyCheckFailOpen", "disableMixerHttpReports",
      "reportBatchMaxEntries", "reportBatchMaxTime", "disableReportBatch", "enableClientSidePolicyCheck", "sdsUdsPath",
      "enableSdsTokenMount", "sdsUseK8sSaJwt", "authPolicy", "rdsRefreshDelay", "mixerAddress", "certificates")
  }

  private static let ofIngresses: [(name: String, usual: [String], consequence: String)] = [
    ("ingressClass", ["istio"], "serve another class with: mesh-node gateway adopt CLASS"),
    ("ingressControllerMode", ["STRICT", "UNSPECIFIED"], "Ingresses of the class istio and of adopted classes are served"),
    ("ingressSelector", ["ingressgateway"], "gateways with the label istio=ingressgateway serve Ingresses"),
    ("ingressService", ["istio-ingressgateway"], "gateways with the label istio=ingressgateway serve Ingresses"),
  ]

  private static let unread: [(name: String, consequence: String)] = [
    ("ca", "nodes issue their own certificates"), ("zoneAwareLbSetting", "zones do not change the choice"),
    ("inboundClusterStatName", "upstream clusters have their own names"),
    ("outboundClusterStatName", "upstream clusters have their own names"),
  ]

  private struct Outbound: FieldDecodable {
    /// Unknown hosts are always resolved by name here, so the two ALLOW_ANY modes behave the same.
    private enum Mode: String, CaseIterable {
      case registryOnly = "REGISTRY_ONLY"
      case allowAny = "ALLOW_ANY"
      case allowAnyByName = "ALLOW_ANY_DYNAMIC_DNS"
    }
    let mode: Sidecar.OutboundPolicy?
    init(_ fields: inout Fields) {
      let written: Mode? = fields.name("mode")
      mode = written.map { $0 == .registryOnly ? .registryOnly : .allowAny }
      if let tls = fields.object("tls") as DestinationRule.ClientTLS?, tls.mode != .disable {
        fields.report.notEnforced(
          fields.path / "tls",
          "requests to hosts that nobody defines go as they come; a ServiceEntry and a DestinationRule give one TLS")
      }
      fields.note("egressProxy", "requests go to their own destination")
    }
  }
  private enum InboundMode: String, CaseIterable {
    case passthrough = "PASSTHROUGH"
    case localhost = "LOCALHOST"
  }
  private enum UpgradePolicy: String, CaseIterable {
    case never = "DO_NOT_UPGRADE"
    case upgrade = "UPGRADE"
  }
  /// `meshMTLS`, of which only the curves are used. Workloads always use TLS 1.3, which satisfies any `minProtocolVersion` and has no
  /// configurable cipher suites (Envoy, `cipher_suites`).
  private struct MeshTLS: FieldDecodable {
    let curves: [String]
    init(_ fields: inout Fields) {
      curves = fields.strings("ecdhCurves")
      _ = fields.name("minProtocolVersion") as Gateway.TLS.Version?
      fields.noteIdle("cipherSuites")
    }
  }
  private struct CertificateData: FieldDecodable {
    let authority: TrustedAuthority?
    init(_ fields: inout Fields) {
      let pem = fields.text("pem")
      let url = fields.text("spiffeBundleUrl")
      let domains = fields.strings("trustDomains")
      let source = pem.map { TrustedAuthority.Source.pem($0) } ?? url.flatMap { Self.bundle(at: $0, &fields) }
      authority = source.map { TrustedAuthority(source: $0, trustDomains: domains) }
      // `certSigners` names the Kubernetes signers of this CA, which is trusted like any other (Istio, `CertificateData`).
      fields.noteIdle("certSigners")
      if pem != nil && url != nil { fields.error("", "pem and spiffeBundleUrl exclude each other") }
      // A damaged block has always been accepted here, and stored objects have to stay readable.
      guard let text = pem.map({ PEMText(Array($0.utf8)) }), text.text(of: .certificate).isEmpty else { return }
      fields.error("pem", "not a certificate in PEM", hint: text.problem(wanting: .certificate)?.description)
    }

    /// As in Istio, an address without a scheme defaults to https.
    private static func bundle(at text: String, _ fields: inout Fields) -> TrustedAuthority.Source? {
      let url = text.contains("://") ? text : "https://" + text
      do throws(NameError) { return .bundle(try HTTPURL(parsing: url, onlySecure: true)) } catch {
        let hint = "whom workloads trust is asked of a server that proves its name: only https will do"
        fields.error("spiffeBundleUrl", error.description, hint: text.hasPrefix("http://") ? hint : nil)
        return nil
      }
    }
  }
}

extension TLSDefaults: FieldDecodable {
  init(_ fields: inout Fields) {
    self.init()
    cipherSuites = fields.strings("cipherSuites")
    curves = fields.strings("ecdhCurves")
    needsTLS13 = (fields.name("minProtocolVersion") as Gateway.TLS.Version?) == .tls13
  }
}

extension ProxyDefaults: FieldDecodable {
  init(_ fields: inout Fields) { self.init(&fields, isOfGateway: false) }

  init(_ fields: inout Fields, isOfGateway: Bool) {
    self.init()
    fields.object("gatewayTopology") { topology in
      trustedProxies = topology.int("numTrustedProxies", in: 0...100)
      gatewayClientCertificate = topology.name("forwardClientCertDetails")
      expectsProxyProtocol = topology.has("proxyProtocol")
    }
    headers = fields.object("proxyHeaders") ?? .init()
    terminationDrain = fields.duration("terminationDrainDuration", min: .zero)
    drain = fields.duration("drainDuration", min: .zero)
    let connections: ConnectionSettings? = fields.object("connectionSettings") {
      ConnectionSettings(&$0, isOfGateway: isOfGateway)
    }
    underscores = connections?.underscores ?? .allow
    gatewaySlashes = connections?.slashes ?? []
    // `proxyStatsMatcher` enables extra Envoy statistics. This proxy is not Envoy, and always exposes all its metrics.
    fields.object("proxyStatsMatcher") { Self.checkStatsMatcher(&$0) }
    // Zero asks for a thread for each core.
    if fields.has("concurrency"), fields.tree("concurrency").number != 0 {
      fields.report.notEnforced(fields.path / "concurrency", "`start --threads` sets the number of proxy threads")
    }
    for (name, value) in fields.tree("proxyMetadata").entries where name != "OTEL_RESOURCE_ATTRIBUTES" {
      let path = fields.path / "proxyMetadata" / name
      if name == "METRICS_LOCALHOST_ACCESS_ONLY", value.isTrue {
        fields.report.dropped(
          path, "other hosts can read the metrics", hint: "close their port in the hosts' firewalls", isRefused: false)
      } else {
        fields.report.idle(path)
      }
    }
    // The first two fields are decoded elsewhere. The third is implied: applications always start after the proxy.
    fields.ignore("tracing", "proxyMetadata", "holdApplicationUntilProxyStarts")
    fields.noteIdle(
      "configPath", "binaryPath", "serviceCluster", "tracingServiceName", "discoveryAddress",
      "discoveryRefreshDelay", "zipkinAddress", "statsdUdpAddress", "envoyMetricsServiceAddress", "proxyAdminPort",
      "availabilityZone", "controlPlaneAuthPolicy", "customConfigFile", "statNameLength", "proxyBootstrapTemplatePath",
      "interceptionMode", "sds", "envoyAccessLogService", "envoyMetricsService", "runtimeValues", "statusPort",
      "extraStatTags", "meshId", "readinessProbe", "caCertificatesPem", "image",
      "privateKeyProvider", "fileFlushInterval", "fileFlushMinSizeKb", "statsCompression", "statsEvictionInterval",
      "proxyHttpPort")
    fields.noteRetired("connectTimeout", "parentShutdownDuration")
  }

  private static func checkStatsMatcher(_ fields: inout Fields) {
    for name in ["inclusionPrefixes", "inclusionSuffixes"] { _ = fields.strings(name) }
    for (index, pattern) in fields.strings("inclusionRegexps").enumerated() {
      fields.checkPatternText("inclusionRegexps", pattern, at: (fields.path / "inclusionRegexps")[index])
    }
  }

}

extension ProxyDefaults.Headers: FieldDecodable {
  init(_ fields: inout Fields) {
    self.init()
    let server: Switch? = fields.object("server")
    self.server = server?.value
    keepsServer = server?.isDisabled ?? false
    leavesOutRequestID = (fields.object("requestId") as Switch?)?.isDisabled ?? false
    leavesOutAttemptCount = (fields.object("attemptCount") as Switch?)?.isDisabled ?? false
    leavesOutDebug = (fields.object("envoyDebugHeaders") as Switch?)?.isDisabled ?? false
    clientCertificate = fields.name("forwardedClientCert")
    certificateDetails = fields.object("setCurrentClientCertDetails") ?? .init()
    preservesCase = fields.bool("preserveHttp1HeaderCase") ?? false
    // This has no effect: peers are identified by certificate, so metadata exchange headers are never sent.
    fields.noteIdle("metadataExchangeHeaders")
    tellsHost = fields.object("xForwardedHost") { $0.bool("enabled") } ?? false
    tellsPort = fields.object("xForwardedPort") { $0.bool("enabled") } ?? false
  }

  private struct Switch: FieldDecodable {
    let isDisabled: Bool
    let value: String?
    init(_ fields: inout Fields) {
      isDisabled = fields.bool("disabled") ?? false
      value = fields.text("value")
      if let value, HeaderValueForm.hasControls(value) { fields.error("value", "the value has control characters") }
    }
  }
}

extension ProxyDefaults.CertificateDetails: FieldDecodable {
  init(_ fields: inout Fields) {
    self.init()
    subject = fields.bool("subject") ?? true
    dns = fields.bool("dns") ?? true
    uri = fields.bool("uri") ?? true
    certificate = fields.bool("cert")
    chain = fields.bool("chain") ?? false
  }
}

extension Fields {
  fileprivate mutating func noteIdle(_ names: String...) { for name in names where has(name) { report.idle(path / name) } }

  /// Settings that Istio once had and ignores today. They live on in the ConfigMaps of clusters that were upgraded.
  fileprivate mutating func noteRetired(_ names: String...) {
    for name in names where has(name) {
      report.warning(
        path / name, "Istio has dropped this setting, and it is ignored", hint: "remove it", code: Finding.Code.deprecated)
    }
  }
}
