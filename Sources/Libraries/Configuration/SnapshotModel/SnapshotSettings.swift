import Primitives
import Telemetry

/// The mesh-wide and node-wide proxy settings that apply to all traffic.
public struct SnapshotSettings: Sendable, Hashable {
  public var cluster: String
  public var localNode: NodeName
  /// The DNS domain reserved for service names.
  public var domain = "cluster.local"
  public var connectTimeout: Duration = .seconds(10)
  public var defaultRetry = RetryPolicy.istioDefault
  /// The retry policy for requests to this node's applications.
  public var inboundRetry = RetryPolicy.istioInboundDefault
  /// `h2UpgradePolicy: UPGRADE` for the whole mesh.
  public var upgradesHTTP1: Bool = false
  public var pathNormalization = PathNormalizationMode.byDefault
  /// The defaults for TLS with peers outside the mesh.
  public var tlsDefaults = TLSDefaults()
  public var workloadTLS = WorkloadTLS()
  /// How long a connection may stay silent before it is treated as opaque TCP; nil means no limit.
  public var protocolDetectionTimeout: Duration?
  /// How long to cache a DNS response that has no TTL of its own.
  public var dnsRefreshRate: Duration = .seconds(60)
  /// nil keeps the access log settings that the node was started with.
  public var accessLog: AccessLog?
  /// The receivers to which the node pushes its metrics.
  public var metricReceivers: [TelemetryReceiver] = []
  /// Whether the node's metrics endpoint also includes the metrics of its applications.
  public var mergesApplicationMetrics = true
  public var proxy = ProxyDefaults()
  public var meshHop = MeshHopSettings()
  public var secretParameters: [SecretParameter] = []

  public init(cluster: String, localNode: NodeName) {
    self.cluster = cluster
    self.localNode = localNode
  }

  /// The mesh-wide settings for mutual TLS between workloads.
  public struct WorkloadTLS: Sendable, Hashable {
    /// Trust domains whose identities are taken for the mesh's own.
    public var aliases: Set<String> = []
    /// CAs that are trusted in addition to the mesh's own.
    public var authorities: [TrustedAuthority] = []
    /// OpenSSL's names of groups for key exchange; empty: the default.
    public var curves: [String] = []

    public init() {}
  }
}

/// Where requests are logged, and how.
public struct AccessLog: Hashable, Sendable {
  /// The log file; nil if it is not configured, and empty if logging is disabled.
  public var file: String?
  /// Istio's default format, or a custom one.
  public var format: AccessLogFormat
  /// Where else requests are logged, when several providers are used.
  public var others: [AccessLog] = []

  public init(file: String?, format: AccessLogFormat) {
    self.file = file
    self.format = format
  }
}

/// The default settings for TLS with peers outside the mesh (`tlsDefaults`).
public struct TLSDefaults: Hashable, Sendable {
  /// OpenSSL's names for TLS 1.2.
  public var cipherSuites: [String] = []
  /// OpenSSL's names of groups for key exchange, best first.
  public var curves: [String] = []
  public var needsTLS13 = false

  public init() {}
}

/// A CA that workloads trust in addition to the mesh's own (`caCertificates`).
public struct TrustedAuthority: Hashable, Sendable {
  public var source: Source
  /// The trust domains for which the CA may issue identities; empty means the mesh's own and its aliases.
  public var trustDomains: [String]

  public enum Source: Hashable, Sendable {
    case pem(String)
    /// The CAs currently in the SPIFFE bundle at this URL.
    case bundle(HTTPURL)
  }

  public init(source: Source, trustDomains: [String]) {
    self.source = source
    self.trustDomains = trustDomains
  }
}

extension [TrustedAuthority] {
  /// The distinct URLs of the SPIFFE bundles among these CAs.
  public var bundleURLs: [HTTPURL] {
    let urls = compactMap { authority -> HTTPURL? in
      if case .bundle(let url) = authority.source { url } else { nil }
    }
    return Set(urls).sorted()
  }
}
