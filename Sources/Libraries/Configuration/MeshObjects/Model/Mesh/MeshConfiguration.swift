import Primitives
import SnapshotModel

/// What holds for the whole mesh (Istio's MeshConfig: `data.mesh` of the ConfigMap `istio` in `istio-system`).
///
/// Absent fields leave Istio's defaults as they are.
public struct MeshConfiguration: Hashable, Sendable {
  /// The ConfigMap that carries it.
  public static let key = ObjectKey(kind: .configMap, namespace: "istio-system", name: "istio")
  static let dataKey = "mesh"

  public var trustDomain: String?
  /// Other trust domains whose identities are taken for the mesh's own.
  public var trustDomainAliases: [String]
  /// CAs that are trusted in addition to the mesh's own.
  public var caCertificates: [TrustedAuthority]
  public var rootNamespace: String?
  public var usesAutoMTLS: Bool?
  public var outboundPolicy: Sidecar.OutboundPolicy?
  public var connectTimeout: Duration?
  public var keepAlive: TCPKeepAlive?
  public var upgradesHTTP1: Bool?
  public var pathNormalization: PathNormalizationMode?
  public var httpRetry: VirtualService.Retries?
  public var inboundRetry: VirtualService.Retries?
  /// The default traffic policy, for the settings that a DestinationRule omits.
  public var trafficPolicy: DestinationRule.Blocks?
  public var locality: DestinationRule.LocalitySetting?
  public var serviceExportTo: [String]
  public var clusterLocalHosts: ClusterLocalHosts
  public var virtualServiceExportTo: [String]
  public var destinationRuleExportTo: [String]
  /// Whether a node's metrics endpoint also includes the metrics of its applications.
  public var mergesApplicationMetrics: Bool
  public var tlsDefaults: TLSDefaults
  /// OpenSSL's names of groups for key exchange between workloads; empty: the default.
  public var meshCurves: [String]
  /// Whether applications listen on loopback only (`inboundTrafficPolicy: LOCALHOST`).
  public var callsLocalhost: Bool
  /// How long a connection may stay silent before it is treated as opaque TCP; nil means no limit.
  public var protocolDetectionTimeout: Duration?
  /// How long to cache a DNS response that has no TTL of its own.
  public var dnsRefreshRate: Duration?
  /// Selects the namespaces that the mesh sees, by their labels; empty: all.
  public var discoverySelectors: [GatewayAPI.Selector]
  public var accessLog: AccessLog
  /// Whether MeshConfig names the access log file directly, rather than through a provider.
  public var hasAccessLogFile: Bool
  public var telemetry: TelemetryDefaults
  public var proxy: ProxyDefaults
  /// The external authorizers available to CUSTOM policies, by provider name.
  public var authorizers: [String: ExternalAuthorizer]
}

extension MeshConfiguration {
  /// Extracts the MeshConfig from its object; nil if the defaults apply.
  package static func of(_ object: MeshObject?) -> MeshConfiguration? {
    guard let object, object.key == key, case .configMap(let map) = object.spec, let text = map.data[dataKey] else {
      return nil
    }
    var report = Report(source: "", document: YAMLNode(.null, at: SourcePosition(line: 1, column: 1)))
    return read(text, into: &report)
  }

  static func check(_ map: ConfigMap, meta: ObjectMeta, into report: inout Report) {
    guard meta.name == key.name else { return }
    let data = FieldPath.root / "data"
    guard meta.namespace == key.namespace else {
      if map.data[dataKey] != nil {
        report.notEnforced(data / dataKey, "the mesh is set up by the ConfigMap \(key.name) of the namespace \(key.namespace)")
      }
      return
    }
    CompileBudget.check(meta, into: &report)
    guard let text = map.data[dataKey] else {
      for name in map.data.keys.sorted() where name != "meshNetworks" {
        report.notEnforced(data / name, "what holds for the mesh is the text under '\(dataKey)'")
      }
      return
    }
    _ = read(text, into: &report)
    let networks = map.data["meshNetworks"] ?? ""
    let definesNetworks: Bool = !["", "networks: {}"].contains(networks.trimming { $0.isASCII && $0.isWhitespace })
    if definesNetworks {
      report.notEnforced(.root / "data" / "meshNetworks", "endpoints are called directly")
    }
  }

  private static func read(_ text: String, into report: inout Report) -> MeshConfiguration? {
    let path = FieldPath.root / "data" / dataKey
    let (documents, error) = YAMLParser.parse(Array(text.utf8))
    if let error {
      report.error(path, "line \(error.position.line): \(error.reason)")
      return nil
    }
    guard let document = documents.first else { return nil }
    guard documents.count == 1 else {
      report.error(path, "expected one document, found \(documents.count)")
      return nil
    }
    report.isProtobufJSON = true
    defer { report.isProtobufJSON = false }
    return Fields.decode(document, at: path, into: &report)
  }
}
