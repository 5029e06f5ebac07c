/// The supported part of the mesh-wide proxy defaults (Istio, `defaultConfig`).
public struct ProxyDefaults: Hashable, Sendable {
  /// The number of proxies in front of a gateway whose `x-forwarded-for` entries are trusted.
  public var trustedProxies: Int?
  public var gatewayClientCertificate: ForwardedClientCertificate?
  public var expectsProxyProtocol = false
  public var headers = Headers()
  /// How long in-flight requests may take when a node stops.
  public var terminationDrain: Duration?
  /// How long connections of a listener that is gone may last.
  public var drain: Duration?
  /// How gateways treat header names with underscores.
  public var underscores = HeadersWithUnderscores.allow
  /// What gateways do with slashes in a path, after the mesh's `pathNormalization`.
  public var gatewaySlashes: [ListenerSetting] = []

  public init() {}

  /// `proxyHeaders`: which headers the proxy writes.
  public struct Headers: Hashable, Sendable {
    public var server: String?
    public var keepsServer = false
    public var leavesOutRequestID = false
    public var leavesOutAttemptCount = false
    public var leavesOutDebug = false
    public var clientCertificate: ForwardedClientCertificate?
    public var certificateDetails = CertificateDetails()
    /// Whether the host from before a rewrite is sent in `x-forwarded-host`.
    public var tellsHost = false
    /// Whether gateways send their port in `x-forwarded-port`.
    public var tellsPort = false
    /// Whether HTTP/1 header names keep their original case, even across hops (`preserveHttp1HeaderCase`).
    public var preservesCase = false

    public init() {}
  }

  /// What `x-forwarded-client-cert` says of a certificate besides its hash.
  public struct CertificateDetails: Hashable, Sendable {
    public var subject = true
    public var dns = true
    public var uri = true
    /// Whether to include the certificate itself; nil means only at gateways.
    public var certificate: Bool?
    /// Whether gateways include the client's whole certificate chain.
    public var chain = false

    public init() {}
  }
}

/// What becomes of `x-forwarded-client-cert` (Envoy, `forward_client_cert_details`).
public enum ForwardedClientCertificate: String, CaseIterable, Hashable, Sendable {
  case undefined = "UNDEFINED"
  case sanitize = "SANITIZE"
  case forwardOnly = "FORWARD_ONLY"
  case appendForward = "APPEND_FORWARD"
  case sanitizeSet = "SANITIZE_SET"
  case alwaysForwardOnly = "ALWAYS_FORWARD_ONLY"
}

/// How request paths are made canonical (Istio, `pathNormalization`).
public enum PathNormalizationMode: String, CaseIterable, Hashable, Sendable {
  case byDefault = "DEFAULT"
  case none = "NONE"
  case base = "BASE"
  case mergeSlashes = "MERGE_SLASHES"
  case decodeAndMergeSlashes = "DECODE_AND_MERGE_SLASHES"
}

/// What gateways do with requests that have header fields with underscores in their names, which some applications take for
/// hyphens (Envoy, `headers_with_underscores_action`).
public enum HeadersWithUnderscores: Sendable, Hashable { case allow, reject, drop }
