import Primitives
import SnapshotModel

extension DestinationRule: FieldDecodable {
  init(_ fields: inout Fields) {
    host = fields.requiredString("host")
    trafficPolicy = fields.object("trafficPolicy")
    subsets = fields.list("subsets")
    exportTo = fields.strings("exportTo")
    workloadSelector = (fields.object("workloadSelector") as LabelSelector?)?.labels
  }
}

extension DestinationRule.Subset: FieldDecodable {
  init(_ fields: inout Fields) {
    name = fields.requiredString("name")
    labels = fields.stringMap("labels")
    trafficPolicy = fields.object("trafficPolicy")
    if !name.isEmpty && !NameForm.isLabel(name.lowercased()) {
      fields.error("name", "'\(name.prefix(80))' is not a subset name: use letters, digits and '-'")
    }
  }
}

extension DestinationRule.TrafficPolicy: FieldDecodable {
  init(_ fields: inout Fields) {
    blocks = DestinationRule.Blocks(shared: &fields)
    portLevelSettings = fields.list("portLevelSettings")
    retryBudget = fields.object("retryBudget")
    let hasTunnel = fields.object("tunnel") { Self.checkTunnel(&$0) } != nil
    proxyProtocol = fields.object("proxyProtocol") { $0.name("version") ?? ProxyProtocolVersion.v1 }
    if hasTunnel && proxyProtocol != nil { fields.error("tunnel", "tunnel and proxyProtocol exclude each other") }
    if hasTunnel { fields.report.notEnforced(fields.path / "tunnel", "connections are not tunnelled") }
    let hasNothingElse = portLevelSettings.isEmpty && retryBudget == nil && !hasTunnel && proxyProtocol == nil
    if blocks.isEmpty && hasNothingElse && !fields.report.hasErrors {
      fields.error("", "the traffic policy is empty", hint: "leave it out")
    }
  }

  private static func checkTunnel(_ fields: inout Fields) {
    let name = fields.string("protocol") ?? "CONNECT"
    if name != "CONNECT" && name != "POST" { fields.error("protocol", "must be CONNECT or POST") }
    let host = fields.requiredString("targetHost")
    if !host.isEmpty && !NameForm.isHost(host) && !AddressForm.isAddress(host) {
      fields.error("targetHost", "must be a host name or an IP address")
    }
    _ = fields.requiredPort("targetPort")
  }

}

extension DestinationRule.RetryBudget: FieldDecodable {
  init(_ fields: inout Fields) {
    percent = fields.number("percent", in: 0...100) ?? 20
    minRetryConcurrency = fields.int("minRetryConcurrency", in: 0...Int(UInt32.max)) ?? 3
    interval = fields.duration("budgetInterval", min: .zero).flatMap { $0 > .zero ? $0 : nil }
  }
}

extension DestinationRule.Blocks {
  fileprivate init(shared fields: inout Fields) {
    loadBalancer = fields.object("loadBalancer")
    connectionPool = fields.object("connectionPool")
    outlierDetection = fields.object("outlierDetection")
    tls = fields.object("tls")
  }
}

extension DestinationRule.PortPolicy: FieldDecodable {
  init(_ fields: inout Fields) {
    port = (fields.required("port") as PortSelector?)?.number ?? 0
    blocks = DestinationRule.Blocks(shared: &fields)
    if blocks.isEmpty && !fields.report.hasErrors {
      fields.error("", "the port policy is empty", hint: "write loadBalancer, connectionPool, outlierDetection or tls")
    }
  }
}

extension DestinationRule.LoadBalancer: FieldDecodable {
  init(_ fields: inout Fields) {
    simple = fields.name("simple")
    consistentHash = fields.object("consistentHash")
    locality = fields.object("localityLbSetting")
    let warmupBlock: Warmup? = fields.object("warmup")
    let deprecatedValue = fields.duration("warmupDurationSecs")
    warmup = warmupBlock?.policy ?? deprecatedValue.map { LoadBalancerPolicy.Warmup(duration: $0) }
    if deprecatedValue != nil { fields.report.deprecated(fields.path / "warmupDurationSecs", use: "warmup.duration") }
    if deprecatedValue != nil && warmupBlock != nil {
      fields.error("warmupDurationSecs", "warmup and warmupDurationSecs exclude each other")
    }
    let choices = [simple != nil, consistentHash != nil, fields.has("backendUtilization")]
    if choices.count(where: { $0 }) > 1 {
      fields.error("", "more than one of simple, consistentHash and backendUtilization")
    }
    if fields.object("backendUtilization", { Self.checkUtilization(&$0) }) != nil {
      fields.report.notEnforced(fields.path / "backendUtilization", "LEAST_REQUEST applies instead")
    }
    if fields.object("zoneAwareLbSetting", { Self.checkZoneAwareness(&$0) }) != nil {
      fields.report.notEnforced(fields.path / "zoneAwareLbSetting", "zones do not change the choice")
      if locality != nil { fields.error("zoneAwareLbSetting", "zoneAwareLbSetting and localityLbSetting exclude each other") }
    }
    if simple == .leastConnections { fields.report.deprecated(fields.path / "simple", use: "LEAST_REQUEST") }
  }

  /// These settings are only validated and stored.
  private static func checkUtilization(_ fields: inout Fields) {
    _ = fields.int("errorUtilizationPenaltyPercent", in: 0...Int(UInt32.max))
    _ = fields.strings("metricNamesForComputingUtilization")
    for name in ["weightExpirationPeriod", "weightStabilizationPeriod", "weightUpdatePeriod"] {
      _ = fields.duration(name, min: .zero)
    }
  }

  /// These settings are only validated and stored.
  private static func checkZoneAwareness(_ fields: inout Fields) {
    _ = fields.bool("enabled")
    _ = fields.list("failover") as [DestinationRule.LocalitySetting.Failover]
    _ = fields.strings("failoverPriority")
    _ = fields.int("minClusterSize", in: 1...Int(UInt32.max))
  }

  private struct Warmup: FieldDecodable {
    var policy: LoadBalancerPolicy.Warmup?
    init(_ fields: inout Fields) {
      if !fields.has("duration") { fields.error("duration", "required") }
      let duration = fields.duration("duration")
      let minimum = fields.number("minimumPercent", in: 0...100)
      let aggression = fields.number("aggression", in: 0...1_000_000)
      if aggression == 0 { fields.error("aggression", "must be above 0") }
      policy = duration.map {
        LoadBalancerPolicy.Warmup(duration: $0, minimumPercent: minimum ?? 10, aggression: aggression ?? 1)
      }
    }
  }
}

extension DestinationRule.ConsistentHash: FieldDecodable {
  init(_ fields: inout Fields) {
    let header = fields.string("httpHeaderName")
    let cookie: Cookie? = fields.object("httpCookie")
    let sourceAddress = fields.bool("useSourceIp") ?? false
    let query = fields.string("httpQueryParameterName")
    let ring: Ring? = fields.object("ringHash")
    let maglev: Int? = fields.object("maglev", Self.maglevSize)
    let deprecatedValue = fields.int("minimumRingSize", in: 0...8_388_608)
    table = maglev.map { .maglev(size: $0) } ?? .ring(minimumSize: max(1, ring?.minimumRingSize ?? deprecatedValue ?? 1024))
    if deprecatedValue != nil { fields.report.deprecated(fields.path / "minimumRingSize", use: "ringHash.minimumRingSize") }
    if deprecatedValue != nil && ring != nil {
      fields.error("minimumRingSize", "minimumRingSize and ringHash exclude each other")
    }
    if ring != nil && maglev != nil { fields.error("maglev", "ringHash and maglev exclude each other") }
    let written = [header != nil, cookie != nil, sourceAddress, query != nil].count { $0 }
    if written > 1 { fields.error("", "more than one hash key") }
    if written == 0 && !fields.report.hasErrors {
      fields.report.warning(
        fields.path, "no hash key: as in Istio, requests are not kept at one endpoint",
        hint: "write httpHeaderName, httpCookie, useSourceIp or httpQueryParameterName")
    }
    if let header {
      key = .header(header)
      if !NameForm.isFieldName(header) { fields.error("httpHeaderName", "not a header name") }
    } else if let cookie {
      key = .cookie(name: cookie.name, path: cookie.path, ttl: cookie.ttl, attributes: cookie.attributes)
    } else if sourceAddress {
      key = .sourceAddress
    } else if let query {
      key = .queryParameter(query)
      if query.isEmpty { fields.error("httpQueryParameterName", "must not be empty") }
    }
  }

  private struct Ring: FieldDecodable {
    var minimumRingSize: Int?
    /// The upper bound is Envoy's maximum ring size.
    init(_ fields: inout Fields) { minimumRingSize = fields.int("minimumRingSize", in: 0...8_388_608) }
  }

  private static func maglevSize(_ fields: inout Fields) -> Int {
    // The default is Envoy's.
    let size = fields.int("tableSize", in: 0...Int(UInt32.max)) ?? 65_537
    if size >= 5_000_011 { fields.error("tableSize", "must be below 5000011") }
    if size < 5_000_011 && !isPrime(size) { fields.error("tableSize", "\(size) is not a prime number") }
    return size
  }

  private static func isPrime(_ number: Int) -> Bool {
    guard number >= 2 else { return false }
    let divisors: Range<Int> = (2..<number).prefix(while: { (divisor: Int) in divisor * divisor <= number })
    return !divisors.contains(where: number.isMultiple(of:))
  }

  private struct Cookie: FieldDecodable {
    var name: String
    var path: String
    var ttl: Duration?
    var attributes: [String]
    init(_ fields: inout Fields) {
      name = fields.requiredString("name")
      path = fields.string("path") ?? ""
      ttl = fields.duration("ttl", min: .zero)
      let written: [Attribute] = fields.list("attributes")
      if Set(written.map { $0.name.lowercased() }).count < written.count {
        fields.error("attributes", "an attribute stands twice")
      }
      attributes = written.map(\.text)
    }
  }

  private struct Attribute: FieldDecodable {
    var name: String
    /// `name` or `name=value`.
    var text: String
    init(_ fields: inout Fields) {
      name = fields.requiredString("name")
      let value = fields.text("value")
      let text = value.map { [name] in "\(name)=\($0)" } ?? name
      self.text = text
      if text.utf8.contains(where: { $0 < ASCII.space || $0 == ASCII.semicolon || $0 == ASCII.comma || $0 >= ASCII.delete }) {
        fields.error("name", "an attribute has no ';', ',' or control characters")
      }
    }
  }
}

extension DestinationRule.LocalitySetting: FieldDecodable {
  init(_ fields: inout Fields) {
    enabled = fields.bool("enabled")
    distribute = fields.list("distribute")
    failover = fields.list("failover")
    failoverPriority = fields.strings("failoverPriority")
    if !distribute.isEmpty && !failover.isEmpty { fields.error("failover", "distribute and failover exclude each other") }
    let topology = ["topology.kubernetes.io/region", "topology.kubernetes.io/zone", "topology.istio.io/subzone"]
    for label in failoverPriority where !failover.isEmpty && topology.contains(label) {
      fields.error("failoverPriority", "failover and the label \(label) exclude each other")
    }
    if let problem = LocalityForm.problem(of: distribute.map(\.from)) { fields.error("distribute", problem) }
  }
}

extension DestinationRule.LocalitySetting.Distribution: FieldDecodable {
  init(_ fields: inout Fields) {
    from = fields.requiredString("from")
    to = fields.intMap("to", in: 1...100)
    if to.isEmpty || to.reduce(0, { $0 + $1.value }) != 100 { fields.error("to", "the weights must add up to 100") }
    if let problem = LocalityForm.problem(of: to.map(\.key).sorted(by: LocalityForm.isNarrower)) { fields.error("to", problem) }
  }
}

extension DestinationRule.LocalitySetting.Failover: FieldDecodable {
  init(_ fields: inout Fields) {
    from = fields.requiredString("from")
    to = fields.requiredString("to")
    if from == to && !from.isEmpty { fields.error("to", "a region cannot fail over to itself") }
    for name in ["from", "to"]
    where (name == "from" ? from : to).utf8.contains(where: { $0 == ASCII.slash || $0 == ASCII.asterisk }) {
      fields.error(name, "must name a region only")
    }
  }
}

extension DestinationRule.ConnectionPool: FieldDecodable {
  init(_ fields: inout Fields) {
    useClientProtocol = false
    let hasTCP = fields.object("tcp") { readTCP(&$0) } != nil
    let hasHTTP = fields.object("http") { readHTTP(&$0) } != nil
    if !hasTCP && !hasHTTP && !fields.report.hasErrors {
      fields.error("", "the connection pool is empty", hint: "write tcp or http")
    }
  }

  private mutating func readTCP(_ fields: inout Fields) {
    maxConnections = fields.count32("maxConnections")
    connectTimeout = fields.duration("connectTimeout")
    tcpIdleTimeout = fields.duration("idleTimeout", min: .zero)
    maxConnectionDuration = fields.duration("maxConnectionDuration")
    keepAlive = (fields.object("tcpKeepalive") as KeepAliveFields?)?.policy
  }

  private enum UpgradePolicy: String, CaseIterable {
    case byDefault = "DEFAULT"
    case never = "DO_NOT_UPGRADE"
    case upgrade = "UPGRADE"
  }

  private mutating func readHTTP(_ fields: inout Fields) {
    http1MaxPendingRequests = fields.count32("http1MaxPendingRequests")
    http2MaxRequests = fields.count32("http2MaxRequests")
    maxRequestsPerConnection = fields.count32("maxRequestsPerConnection")
    maxRetries = fields.count32("maxRetries")
    httpIdleTimeout = fields.duration("idleTimeout")
    let upgradePolicy: UpgradePolicy? = fields.name("h2UpgradePolicy")
    upgradesHTTP1 = upgradePolicy.flatMap { $0 == .byDefault ? nil : $0 == .upgrade }
    useClientProtocol = fields.bool("useClientProtocol") ?? false
    maxConcurrentStreams = fields.count32("maxConcurrentStreams")
    http2KeepAlive = fields.object("http2KeepAlive", Self.readPings)
    if upgradePolicy == .upgrade && useClientProtocol {
      fields.error("useClientProtocol", "h2UpgradePolicy UPGRADE and useClientProtocol exclude each other")
    }
  }

  private static func readPings(_ fields: inout Fields) -> HTTP2KeepAlive? {
    for name in ["interval", "timeout"] where !fields.has(name) { fields.error(name, "required") }
    let interval = fields.duration("interval")
    let timeout = fields.duration("timeout")
    guard let interval, let timeout else { return nil }
    return HTTP2KeepAlive(interval: interval, timeout: timeout)
  }
}

/// `tcpKeepalive`, of a DestinationRule or of the mesh.
struct KeepAliveFields: FieldDecodable {
  var policy = TCPKeepAlive()
  init(_ fields: inout Fields) {
    policy.probes = fields.int("probes", in: 0...Int(UInt32.max))
    policy.time = fields.duration("time")
    policy.interval = fields.duration("interval")
  }
}

extension Fields {
  /// A limit: a non-negative 32-bit number.
  mutating func count32(_ name: String) -> Int? { int(name, in: 0...Int(Int32.max)) }
}

extension DestinationRule.ClientTLS: FieldDecodable {
  init(_ fields: inout Fields) {
    let written: Mode? = fields.name("mode")
    mode = written ?? .disable
    clientCertificate = fields.text("clientCertificate")
    privateKey = fields.text("privateKey")
    caCertificates = fields.text("caCertificates")
    credentialName = fields.text("credentialName")
    subjectAltNames = fields.strings("subjectAltNames")
    sni = fields.text("sni")
    insecureSkipVerify = fields.bool("insecureSkipVerify") ?? false
    revocations = fields.text("caCrl")
    checkCertificates(&fields)
  }

  private mutating func checkCertificates(_ fields: inout Fields) {
    let files = [clientCertificate, privateKey, caCertificates].contains { $0 != nil }
    switch mode {
    case .mutual:
      if credentialName != nil && (files || revocations != nil) {
        fields.error("credentialName", "credentialName and certificate files exclude each other")
      } else if credentialName == nil && (clientCertificate == nil || privateKey == nil) {
        fields.error(
          clientCertificate == nil ? "clientCertificate" : "privateKey", "required for mode MUTUAL",
          hint: "write clientCertificate and privateKey, or credentialName")
      }
    case .istioMutual:
      if files || credentialName != nil {
        clientCertificate = nil
        privateKey = nil
        caCertificates = nil
        credentialName = nil
        fields.report.warning(fields.path / "mode", "ISTIO_MUTUAL uses the workload's identity: certificate fields are ignored")
      }
      if !subjectAltNames.isEmpty {
        fields.report.notEnforced(
          fields.path / "subjectAltNames",
          "with ISTIO_MUTUAL, it holds for other servers only: a workload has to prove the account that it is registered with")
      }
    case .simple:
      if credentialName != nil && (files || revocations != nil) {
        fields.error("credentialName", "credentialName and certificate files exclude each other")
      }
    case .disable: break
    }
    if insecureSkipVerify, mode == .simple || mode == .mutual {
      let verifies = caCertificates != nil || !subjectAltNames.isEmpty || (mode == .simple && credentialName != nil)
      if verifies {
        fields.error(
          "insecureSkipVerify", "excludes caCertificates, subjectAltNames\(mode == .simple ? " and credentialName" : "")")
      }
    }
    if insecureSkipVerify {
      fields.report.warning(fields.path / "insecureSkipVerify", "the server is not verified at all: anyone can pose as it")
    } else if (mode == .simple || mode == .mutual) && caCertificates == nil && credentialName == nil {
      fields.report.warning(
        fields.path, "no caCertificates: the server is verified against the system's trust store",
        code: Finding.Code.noVerificationAtDestination)
    }
  }
}

extension Fields {
  /// A string; empty counts as absent.
  mutating func text(_ name: String) -> String? { string(name).flatMap { $0.isEmpty ? nil : $0 } }
}
