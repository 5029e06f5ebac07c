import Primitives
import SnapshotModel

extension BackendTrafficPolicy: FieldDecodable {
  private enum MergeType: String, CaseIterable {
    case strategic = "StrategicMerge"
    case json = "JSONMerge"
    case replace = "Replace"
  }

  /// The unsupported fields, each with the alternative to use in this mesh.
  private static let others: KeyValuePairs<String, String> = [
    "loadBalancer": "write a DestinationRule with loadBalancer", "retry": "write retry in the HTTPRoute",
    "timeout": "write timeouts in the HTTPRoute", "circuitBreaker": "write a DestinationRule with connectionPool",
    "connection": "write a DestinationRule with connectionPool", "tcpKeepalive": "write a DestinationRule with tcpKeepalive",
    "http2": "write a DestinationRule with connectionPool", "proxyProtocol": "write a DestinationRule with proxyProtocol",
    "useClientProtocol": "write a DestinationRule with useClientProtocol",
    "healthCheck": "use the health checks of mesh-node run, and a DestinationRule with outlierDetection",
    "rateLimit": "no request is limited by it; write an EnvoyFilter with a rate limit",
    "faultInjection": "write a VirtualService with fault", "requestBuffer": "write an EnvoyFilter with the buffer filter",
    "telemetry": "write a Telemetry", "dns": "the mesh's dnsRefreshRate holds", "httpUpgrade": "upgrades pass without it",
    "bandwidthLimit": "no bandwidth is limited", "admissionControl": "no request is refused by it",
    "routingType": "gateways always call endpoints",
  ]

  init(_ fields: inout Fields) {
    self.init()
    let several: [TargetFields] = fields.list("targetRefs")
    let one: TargetFields? = fields.object("targetRef")
    targets = (several + [one].compactMap(\.self)).compactMap(\.target)
    selectors = (fields.list("targetSelectors") as [SelectorFields]).compactMap(\.selector).removingRepeats()
    inherits = (fields.name("mergeType") as MergeType?).map { $0 != .replace } ?? false
    for name in ["compression", "compressor"] where fields.has(name) {
      if compressors != nil { fields.error(name, "either compression or compressor can be set, not both") }
      let written = (fields.list(name) as [CompressorFields]).map(\.compressor)
      if Set(written.map(\.library)).count < written.count { fields.error(name, "each type can be written once") }
      compressors = written.enumerated().map { position, compressor in
        var ranked = compressor
        ranked.precedence = written.count - position
        return ranked
      }
    }
    if fields.has("responseOverride") { overrides = (fields.list("responseOverride") as [OverrideFields]).map(\.value) }
    if (overrides?.count ?? 0) > ResponsePolicyLimits.overrides {
      fields.error("responseOverride", "at most \(ResponsePolicyLimits.overrides) rules")
    }
    for (name, advice) in Self.others { fields.note(name, advice) }
    if several.isEmpty, one == nil, !fields.has("targetSelectors"), !fields.report.hasErrors {
      fields.error("targetRefs", "required", hint: "name a Gateway or an HTTPRoute of this namespace")
    }
  }
}

extension Fields {
  /// Reads the target's kind. Reports a finding and returns nil if that kind serves no HTTP at a gateway.
  fileprivate mutating func targetKind() -> ObjectKind? {
    let group = string("group") ?? GatewayAPI.group
    let name = requiredString("kind")
    let kind = ObjectKind(group: group, documentKind: name)
    if let kind, [.kubernetesGateway, .httpRoute, .grpcRoute, .gateway, .virtualService].contains(kind) { return kind }
    if let kind, [.tcpRoute, .tlsRoute, .udpRoute, .listenerSet].contains(kind) {
      report.notEnforced(path / "kind", "only Gateways, HTTPRoutes, GRPCRoutes and VirtualServices take this policy")
    } else if !name.isEmpty {
      error(
        "kind", "a \(name.prefix(80)) of the group '\(group.prefix(80))' cannot be a target",
        hint: "name a Gateway, HTTPRoute or GRPCRoute of \(GatewayAPI.group), or a Gateway or VirtualService of Istio")
    }
    return nil
  }
}

private struct TargetFields: FieldDecodable {
  let target: BackendTrafficPolicy.Target?

  init(_ fields: inout Fields) {
    let kind = fields.targetKind()
    let name = fields.requiredString("name")
    let section = fields.text("sectionName")
    let path = fields.path
    if kind == .gateway, section != nil { fields.error("sectionName", "Istio's Gateway is a target only as a whole") }
    target = kind.map { BackendTrafficPolicy.Target(kind: $0, name: name, section: section, path: path) }
  }
}

private struct SelectorFields: FieldDecodable {
  let selector: BackendTrafficPolicy.Selector?

  init(_ fields: inout Fields) {
    let kind = fields.targetKind()
    let labels = GatewayAPI.Selector(&fields)
    fields.note("namespaces", "only its own namespace is searched")
    selector = kind.map { BackendTrafficPolicy.Selector(kind: $0, labels: labels) }
  }
}

private struct CompressorFields: FieldDecodable {
  private enum Kind: String, CaseIterable {
    case gzip = "Gzip"
    case brotli = "Brotli"
    case zstd = "Zstd"
  }
  private struct Empty: FieldDecodable { init(_ fields: inout Fields) {} }

  private static let units: [Substring: UInt64] = [
    "": 1, "k": 1000, "M": 1_000_000, "G": 1_000_000_000, "Ki": 1 << 10, "Mi": 1 << 20, "Gi": 1 << 30,
  ]

  var compressor: Compressor

  init(_ fields: inout Fields) {
    let kind: Kind? = fields.name("type")
    if !fields.has("type") { fields.error("type", "required", hint: "write Gzip, Brotli or Zstd") }
    for name in ["gzip", "brotli", "zstd"] { _ = fields.object(name) as Empty? }
    let library: Compressor.Library =
      switch kind {
      case .brotli: .brotli()
      case .zstd: .zstd()
      default: .gzip()
      }
    compressor = Compressor(library)
    compressor.needsContentType = true
    guard let written = fields.scalar("minContentLength") else { return }
    let digits = written.prefix { $0.isASCII && $0.isNumber }
    guard let number = UInt32(digits), let unit = Self.units[written.dropFirst(digits.count)],
      UInt64(number) * unit >= compressor.minimumBytes
    else {
      fields.error("minContentLength", "must be a size from 30 bytes on, such as 1024 or 1Ki")
      return
    }
    compressor.minimumBytes = UInt64(number) * unit
  }
}
