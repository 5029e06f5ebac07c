/// What holds for every proxy of the mesh (Istio, `defaultConfig`), as far as it is read.
public struct ProxyDefaults: Hashable, Sendable {
  /// Proxies in front of a gateway whose `x-forwarded-for` entries are believed.
  public var trustedProxies: Int?
  public var gatewayClientCertificate: ForwardedClientCertificate?
  public var expectsProxyProtocol = false
  public var headers = Headers()
  /// How long requests under way may take when a node stops.
  public var terminationDrain: Duration?
  /// How long connections of a listener that is gone may last.
  public var drain: Duration?
  /// At gateways.
  public var underscores = HeadersWithUnderscores.allow

  public init() {}

  /// `proxyHeaders`: which fields the proxy writes.
  public struct Headers: Hashable, Sendable {
    public var server: String?
    public var keepsServer = false
    public var leavesOutRequestID = false
    public var leavesOutAttemptCount = false
    public var leavesOutDebug = false
    public var clientCertificate: ForwardedClientCertificate?
    public var certificateDetails = CertificateDetails()
    /// Whether the host before a rewrite is told in `x-forwarded-host`.
    public var tellsHost = false
    /// Whether gateways tell their port in `x-forwarded-port`.
    public var tellsPort = false
    /// Whether HTTP/1 names are written as their sender wrote them, however they came here (`preserveHttp1HeaderCase`).
    public var preservesCase = false

    public init() {}
  }

  /// What `x-forwarded-client-cert` says of a certificate besides its hash.
  public struct CertificateDetails: Hashable, Sendable {
    public var subject = true
    public var dns = true
    public var uri = true
    /// The certificate itself; nil: at gateways.
    public var certificate: Bool?
    /// All certificates that the client showed, at gateways.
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
