import SnapshotModel

/// Parses the `proxy.istio.io/config` annotation, which overrides MeshConfig's `defaultConfig` for one Gateway.
enum ProxyAnnotation {
  static let key: String = IstioKey.proxyConfig.name
  /// Unsupported settings that would change the proxy's behaviour in Istio, and so cause a warning.
  private static let unread: [String] = [
    "proxyMetadata", "runtimeValues", "customConfigFile", "proxyBootstrapTemplatePath", "caCertificatesPem", "zipkinAddress",
    "statsdUdpAddress", "envoyAccessLogService", "envoyMetricsService",
  ]

  /// Invalid text yields no settings. It is not an error, because earlier versions accepted any text here.
  static func settings(_ text: String, at path: FieldPath, into report: inout Report) -> [ListenerSetting] {
    guard let tree = DocumentTree(embedded: text, at: path, into: &report), let node = tree.node else { return [] }
    var inner = Report(source: "", document: node)
    inner.isProtobufJSON = true
    let config: ProxyDefaults? = Fields.decode(node, at: path, into: &inner) { ProxyDefaults(&$0, isOfGateway: true) }
    for finding in inner.findings {
      if finding.severity == .error {
        report.notEnforced(finding.path, "\(finding.reason); the whole annotation is left out")
      } else if finding.severity == .info {
        if !unread.contains(where: { finding.path.steps.starts(with: (path / $0).steps) }) { report.idle(finding.path) }
      } else {
        report.warning(finding.path, finding.reason, hint: finding.hint, code: finding.code)
      }
    }
    guard let config, !inner.hasErrors else { return [] }
    let headers = config.headers
    let ofMesh = [
      ("tracing", tree["tracing"].exists), ("terminationDrainDuration", config.terminationDrain != nil),
      ("drainDuration", config.drain != nil),
    ]
    let headersOfMesh = [
      ("attemptCount", headers.leavesOutAttemptCount), ("xForwardedHost", headers.tellsHost),
      ("preserveHttp1HeaderCase", headers.preservesCase), ("forwardedClientCert", headers.clientCertificate != nil),
      ("setCurrentClientCertDetails", headers.certificateDetails != ProxyDefaults.CertificateDetails()),
    ]
    for (names, parent) in [(ofMesh, path), (headersOfMesh, path / "proxyHeaders")] {
      for (name, isWritten) in names where isWritten {
        report.notEnforced(parent / name, "only defaultConfig of the mesh's settings sets this")
      }
    }
    for name in unread where tree[name].exists { report.notEnforced(path / name, "the gateway runs in its node's process") }
    var settings: [ListenerSetting] = []
    if let hops = config.trustedProxies { settings.append(.trustedHops(hops)) }
    if let mode = config.gatewayClientCertificate, mode != .undefined { settings.append(.clientCertificate(mode)) }
    if config.expectsProxyProtocol { settings.append(.proxyProtocol(isOptional: false)) }
    if config.underscores != .allow { settings.append(.underscores(config.underscores)) }
    settings += config.gatewaySlashes
    if let name = headers.server { settings.append(.serverName(name)) }
    if headers.keepsServer { settings.append(.serverHeader(.passThrough)) }
    if headers.leavesOutRequestID { settings.append(.generatesRequestID(false)) }
    if headers.leavesOutDebug { settings.append(.leavesOutDebug) }
    if headers.tellsPort { settings.append(.tellsPort) }
    return settings
  }
}
