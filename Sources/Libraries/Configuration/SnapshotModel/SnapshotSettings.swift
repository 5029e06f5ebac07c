import Primitives
import Telemetry

/// What proxies need to know of the mesh and of their node, whatever they are asked for.
public struct SnapshotSettings: Sendable, Hashable {
  public var cluster: String
  public var localNode: NodeName
  /// Below it stand the names of services; nobody else has names there.
  public var domain = "cluster.local"
  public var connectTimeout: Duration = .seconds(10)
  public var defaultRetry = RetryPolicy.istioDefault
  /// Of requests to the applications of this node.
  public var inboundRetry = RetryPolicy.istioInboundDefault
  public var pathNormalization = PathNormalizationMode.byDefault
  /// Of TLS with others than the mesh's workloads.
  public var tlsDefaults = TLSDefaults()
  public var workloadTLS = WorkloadTLS()
  /// How long a connection may be silent until it is taken for opaque; nil: for ever.
  public var protocolDetectionTimeout: Duration?
  /// How long a name's answer is good for that says nothing of it itself.
  public var dnsRefreshRate: Duration = .seconds(60)
  /// nil: as the node was started.
  public var accessLog: AccessLog?
  /// Who is sent the metrics of the node.
  public var metricReceivers: [TelemetryReceiver] = []
  /// Whether the node's page of metrics has those of its applications, too.
  public var mergesApplicationMetrics = true
  public var proxy = ProxyDefaults()
  public var meshHop = MeshHopSettings()
  public var secretParameters: [SecretParameter] = []

  public init(cluster: String, localNode: NodeName) {
    self.cluster = cluster
    self.localNode = localNode
  }

  /// What a mesh adds to how its workloads speak TLS with each other.
  public struct WorkloadTLS: Sendable, Hashable {
    /// Trust domains whose identities are taken for the mesh's own.
    public var aliases: Set<String> = []
    /// Besides the mesh's own.
    public var authorities: [TrustedAuthority] = []
    /// OpenSSL's names of groups for key exchange; empty: the default.
    public var curves: [String] = []

    public init() {}
  }
}

/// Where requests are logged, and how.
public struct AccessLog: Hashable, Sendable {
  /// nil: not written; empty: off.
  public var file: String?
  /// Istio's line, or one's own.
  public var format: AccessLogFormat
  /// Where else requests are logged, when several providers are used.
  public var others: [AccessLog] = []

  public init(file: String?, format: AccessLogFormat) {
    self.file = file
    self.format = format
  }
}

/// For TLS with others than the mesh's workloads, where nothing else is written (`tlsDefaults`).
public struct TLSDefaults: Hashable, Sendable {
  /// OpenSSL's names for TLS 1.2.
  public var cipherSuites: [String] = []
  /// OpenSSL's names of groups for key exchange, best first.
  public var curves: [String] = []
  public var needsTLS13 = false

  public init() {}
}

/// An authority that workloads trust besides the mesh's own (`caCertificates`).
public struct TrustedAuthority: Hashable, Sendable {
  public var source: Source
  /// Whose members it may name; empty: the mesh's own and its aliases'.
  public var trustDomains: [String]

  public enum Source: Hashable, Sendable {
    case pem(String)
    /// Whatever the SPIFFE bundle there holds at the time.
    case bundle(HTTPURL)
  }

  public init(source: Source, trustDomains: [String]) {
    self.source = source
    self.trustDomains = trustDomains
  }
}

extension [TrustedAuthority] {
  /// Where the SPIFFE bundles among them are, each once.
  public var bundleURLs: [HTTPURL] {
    let urls = compactMap { authority -> HTTPURL? in
      if case .bundle(let url) = authority.source { url } else { nil }
    }
    return Set(urls).sorted()
  }
}
