/// Objects of the Kubernetes Gateway API (`gateway.networking.k8s.io`), as far as they are read.
public enum GatewayAPI {
  public static let group = "gateway.networking.k8s.io"
  /// The controller of this mesh's GatewayClass.
  public static let controllerName = "istio.io/gateway-controller"
  /// The built-in class, which needs no GatewayClass object.
  public static let className = "istio"

  /// A class of Gateways and who serves it.
  public struct GatewayClass: Hashable, Sendable {
    public var controllerName: String
    public var parameters: ObjectReference?
  }

  public struct Gateway: Hashable, Sendable {
    public var className: String
    public var listeners: [Listener]
    public var addresses: [Address]
    /// Which ListenerSets may add listeners.
    public var allowedListeners: NamespaceSelection
    public var labels: [String: String]
    public var annotations: [String: String]
    public var parameters: ObjectReference?
    /// The client certificate that is presented to backends.
    public var backendCertificate: ObjectReference?
    public var frontend: FrontendTLS
  }

  public struct Address: Hashable, Sendable {
    public var type: String
    public var value: String
  }

  public struct Listener: Hashable, Sendable {
    public var name: String
    /// Lower case; nil: every host.
    public var hostname: String?
    public var port: UInt16
    package var isUDP: Bool { `protocol` == "UDP" }
    /// HTTP, HTTPS, TLS, TCP, UDP or an implementation's own.
    public var `protocol`: String
    public var tls: ListenerTLS?
    public var allowedNamespaces: NamespaceSelection
    /// The route kinds that may attach. Empty allows every kind that suits the protocol.
    public var allowedKinds: [RouteKind]
  }

  public struct ListenerTLS: Hashable, Sendable {
    public var isPassthrough: Bool
    public var certificates: [ObjectReference]
    /// The gateway presents its mesh certificate, and requires one from the client.
    public var isIstioMutual = false
    /// Whether clients must present a certificate issued by the `ca.crt` in the listener's Secret.
    public var isMutual: Bool = false
    /// As Istio's mode AUTO_PASSTHROUGH.
    public var isAutoPassthrough = false
    static let modeOption = "gateway.istio.io/tls-terminate-mode"
    static let protocolOption = "gateway.istio.io/listener-protocol"
  }

  /// How clients' certificates are verified.
  public struct FrontendTLS: Hashable, Sendable {
    public var byDefault: ClientValidation?
    public var ports: [UInt16: ClientValidation?]

    /// Whether there is a port where clients without a valid certificate are served.
    package var allowsInsecureFallback: Bool { ([byDefault] + ports.values).contains { $0?.allowsInsecureFallback == true } }
  }
  public struct ClientValidation: Hashable, Sendable {
    public var authorities: [ObjectReference]
    public var allowsInsecureFallback: Bool
  }

  public struct RouteKind: Hashable, Sendable {
    public var group: String
    public var kind: String
  }

  public enum NamespaceSelection: Hashable, Sendable {
    case none, same, all
    case selector(Selector)
  }

  /// `matchLabels` and `matchExpressions`; all must hold.
  public struct Selector: Hashable, Sendable {
    public var labels: [String: String]
    public var expressions: [LabelRequirement]

    package func matches(_ labels: [String: String]) -> Bool {
      Labels.match(self.labels, labels) && expressions.allSatisfy { $0.matches(labels) }
    }
  }

  /// Extra listeners for a Gateway of another owner.
  public struct ListenerSet: Hashable, Sendable {
    public var parent: ObjectReference
    public var listeners: [Listener]
  }

  /// An object by group, kind and name; `namespace` nil: the referrer's own.
  public struct ObjectReference: Hashable, Sendable {
    public var group: String
    public var kind: String
    public var namespace: String?
    public var name: String
    public var sectionName: String?
    public var port: UInt16?
  }

  /// The fields that all route kinds share.
  public struct RouteParents: Hashable, Sendable {
    public var parents: [ObjectReference]
    /// The route's lower-case host names. If empty, the listener's host name applies.
    public var hostnames: [String]
  }

  public struct HTTPRoute: Hashable, Sendable {
    public var common: RouteParents
    public var rules: [HTTPRule]
  }

  /// A rule of an HTTPRoute, or of a GRPCRoute in the terms of HTTP.
  public struct HTTPRule: Hashable, Sendable {
    public var name: String
    /// Never empty.
    public var matches: [HTTPMatch]
    public var filters: [Filter]
    public var backends: [Backend]
    /// Nil means no timeout, and so does `0s`.
    public var requestTimeout: Duration?
    public var backendTimeout: Duration?
    public var retry: Retry?
    public var session: Session?
  }

  public struct HTTPMatch: Hashable, Sendable {
    public var path: Path
    public var headers: [Field]
    public var query: [Field]
    public var method: String?
    /// For a GRPCRoute, the lengths of the exactly matched service and method, which determine rule precedence.
    public var grpc: GRPCMethod?
  }
  public enum Path: Hashable, Sendable {
    case exact(String)
    /// A prefix of whole path segments, without a trailing slash. An empty prefix matches every path.
    case prefix(String)
    case regex(String)
  }
  public struct Field: Hashable, Sendable {
    public var name: String
    public var value: String
    public var isRegex: Bool
  }
  public struct GRPCMethod: Hashable, Sendable {
    public var service: String?
    public var method: String?
    public var isRegex: Bool
  }

  public enum Filter: Hashable, Sendable {
    case requestHeaders(HeaderChange)
    case responseHeaders(HeaderChange)
    case redirect(Redirect)
    case rewrite(Rewrite)
    case mirror(Mirror)
    case cors(CORS)
    case externalAuth(ExternalAuth)
    /// An unsupported filter. Requests that match the rule get a 500 response.
    case unsupported(String)
  }
  public struct HeaderChange: Hashable, Sendable {
    public var set: [Field]
    public var add: [Field]
    public var remove: [String]
  }
  public struct Redirect: Hashable, Sendable {
    public var scheme: String?
    public var hostname: String?
    public var path: PathChange?
    public var port: UInt16?
    public var status: Int
  }
  public struct Rewrite: Hashable, Sendable {
    public var hostname: String?
    public var path: PathChange?
  }
  public enum PathChange: Hashable, Sendable {
    case full(String)
    case prefix(String)
  }
  public struct Mirror: Hashable, Sendable {
    public var backend: ObjectReference
    public var partsPerMillion: UInt32
  }
  /// An external authorization service that checks each request before it is forwarded (GEP-1494).
  public struct ExternalAuth: Hashable, Sendable {
    public var backend: ObjectReference
    public var form: Form
    /// The most body bytes to send to the authorizer. With 0, it gets no body.
    public var bodyBytesMax: Int
    public enum Form: Hashable, Sendable {
      /// Envoy's `ext_authz` protocol, with the headers to send. An empty list means all.
      case grpc(allowedHeaders: [String])
      /// `path` is prefixed to the request's path. `allowedResponseHeaders` go to the backend, and an empty list means all.
      case http(path: String, allowedHeaders: [String], allowedResponseHeaders: [String])
    }
  }
  public struct CORS: Hashable, Sendable {
    public var origins: [String]
    public var methods: [String]
    public var headers: [String]
    public var exposed: [String]
    public var allowsCredentials: Bool
    public var maxAge: Duration
  }
  public struct Retry: Hashable, Sendable {
    public var codes: [Int]
    public var attempts: Int?
    public var backoff: Duration?
  }

  public struct Backend: Hashable, Sendable {
    public var reference: ObjectReference
    public var weight: Int
    public var filters: [Filter]
  }

  public struct GRPCRoute: Hashable, Sendable {
    public var common: RouteParents
    public var rules: [HTTPRule]
  }

  /// TLSRoute, TCPRoute and UDPRoute: backends for a connection.
  public struct ConnectionRoute: Hashable, Sendable {
    public var common: RouteParents
    public var rules: [ConnectionRule]
  }
  public struct ConnectionRule: Hashable, Sendable {
    public var name: String
    public var backends: [Backend]
  }

  /// Who may refer to objects of this namespace.
  public struct ReferenceGrant: Hashable, Sendable {
    public var from: [From]
    public var to: [To]
    public struct From: Hashable, Sendable {
      public var group: String
      public var kind: String
      public var namespace: String
    }
    public struct To: Hashable, Sendable {
      public var group: String
      public var kind: String
      /// nil: every object of the kind.
      public var name: String?
    }
  }

  /// How connections to a Service's endpoints are secured.
  public struct BackendTLSPolicy: Hashable, Sendable {
    /// The targets of the policy. A `sectionName` selects a single port by name.
    public var targets: [ObjectReference]
    public var authorities: [ObjectReference]
    public var usesSystemAuthorities: Bool
    /// The server name sent, and verified when no alternative names are given.
    public var hostname: String
    public var alternativeNames: [String]
  }
}
