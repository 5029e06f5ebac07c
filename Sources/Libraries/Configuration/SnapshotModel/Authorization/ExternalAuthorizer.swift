/// A service that the proxy itself calls, as the mesh's settings name it.
public struct CalledService: Sendable, Hashable, CustomStringConvertible {
  /// nil: whichever has a service of this host.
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

/// Who decides about calls from outside the proxy (Istio, `envoyExtAuthzHttp` and `envoyExtAuthzGrpc`).
public struct ExternalAuthorizer: Sendable, Hashable {
  public var service: CalledService
  public var form: Form
  public var timeout: Duration = .seconds(600)
  /// What it cannot decide passes.
  public var failsOpen = false
  public var statusOnError: UInt16 = 403
  /// A gateway routes a request again that the authorizer has changed (Envoy, `clear_route_cache`).
  public var clearsRoute = false
  /// Fields of requests that it is told by gRPC, by lower-case name; empty: all.
  public var told: [ValueMatch] = []
  /// nil: it is told of requests without their bodies.
  public var body: Body?
  /// It is told these by gRPC (Envoy, `context_extensions`).
  public var context: [String: String] = [:]

  public enum Form: Sendable, Hashable {
    /// `envoy.service.auth.v3.Authorization`
    case grpc
    /// A request like the one that it decides about.
    case http(HTTPForm)
  }

  public struct Body: Sendable, Hashable {
    public var bytesMax: Int
    /// Of a longer one the beginning is enough.
    public var allowsPart: Bool
    /// It need not be text.
    public var isPackedAsBytes: Bool
    public init(bytesMax: Int, allowsPart: Bool = false, isPackedAsBytes: Bool = false) {
      self.bytesMax = bytesMax
      self.allowsPart = allowsPart
      self.isPackedAsBytes = isPackedAsBytes
    }
  }

  /// Which fields pass between the request and its check. Names are in lower case.
  public struct HTTPForm: Sendable, Hashable {
    /// Before the request's own path.
    public var pathPrefix: [UInt8] = []
    public var told: [ValueMatch] = []
    public var added: [HeaderOperations.Field] = []
    /// Of the answer that allows a request: what the application gets, and what the client gets.
    public var toApplication: [ValueMatch] = []
    public var toClient: [ValueMatch] = []
    /// Of one that denies it; empty: all.
    public var toDeniedClient: [ValueMatch] = []
    public init() {}
  }

  public init(service: CalledService, form: Form) {
    self.service = service
    self.form = form
  }
}
