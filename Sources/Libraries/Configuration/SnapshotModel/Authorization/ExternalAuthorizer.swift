/// A service that the proxy itself calls, as the mesh's settings name it.
public struct CalledService: Sendable, Hashable, CustomStringConvertible {
  /// nil means any namespace that has a service with this host.
  public var namespace: String?
  public var host: String
  public var port: UInt16

  public init(namespace: String? = nil, host: String, port: UInt16) {
    self.namespace = namespace
    self.host = host
    self.port = port
  }

  public var description: String { "\(namespace.map { $0 + "/" } ?? "")\(host):\(port)" }
}

/// An external authorization service (Istio, `envoyExtAuthzHttp` and `envoyExtAuthzGrpc`).
public struct ExternalAuthorizer: Sendable, Hashable {
  public var service: CalledService
  public var form: Form
  public var timeout: Duration = .seconds(600)
  /// Whether requests are allowed when the authorizer fails.
  public var failsOpen = false
  public var statusOnError: UInt16 = 403
  /// A gateway routes a request again that the authorizer has changed (Envoy, `clear_route_cache`).
  public var clearsRoute = false
  /// The request headers sent to a gRPC authorizer, by lower-case name; empty means all.
  public var told: [ValueMatch] = []
  /// nil if request bodies are not sent to the authorizer.
  public var body: Body?
  /// Extra context sent to a gRPC authorizer (Envoy, `context_extensions`).
  public var context: [String: String] = [:]

  public enum Form: Sendable, Hashable {
    /// `envoy.service.auth.v3.Authorization`
    case grpc
    /// The check is an HTTP request modelled on the original request.
    case http(HTTPForm)
  }

  public struct Body: Sendable, Hashable {
    public var bytesMax: Int
    /// Whether a body over the limit may be sent truncated.
    public var allowsPart: Bool
    /// Whether the body is sent as raw bytes rather than as text.
    public var isPackedAsBytes: Bool
    public init(bytesMax: Int, allowsPart: Bool = false, isPackedAsBytes: Bool = false) {
      self.bytesMax = bytesMax
      self.allowsPart = allowsPart
      self.isPackedAsBytes = isPackedAsBytes
    }
  }

  /// Which headers are copied between the request and its authorization check. Names are in lower case.
  public struct HTTPForm: Sendable, Hashable {
    /// The prefix that is prepended to the original path in the check request.
    public var pathPrefix: [UInt8] = []
    public var told: [ValueMatch] = []
    public var added: [HeaderOperations.Field] = []
    /// The headers of an allow response that are forwarded to the application, and to the client.
    public var toApplication: [ValueMatch] = []
    public var toClient: [ValueMatch] = []
    /// The headers of a deny response that are forwarded to the client; empty means all.
    public var toDeniedClient: [ValueMatch] = []
    public init() {}
  }

  public init(service: CalledService, form: Form) {
    self.service = service
    self.form = form
  }
}
