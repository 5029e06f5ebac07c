import JOSE
import Primitives
import SnapshotModel
import Telemetry

/// Why the proxy sends a local reply or ends a request. Each cause has its own response code details.
public enum ProxyError: Hashable, Sendable {
  case noRoute
  case noCluster(isGatewayAPI: Bool)
  case blackHole
  case noHealthyUpstream
  case requestTimeout
  case perTryTimeout
  case connectFailed(ConnectFailure)
  /// The upstream closed the connection before its response began.
  case upstreamClosed
  /// The upstream reset the stream before its response began.
  case upstreamReset
  /// The node ended the connection to the upstream before the response began.
  case localReset
  /// A circuit breaker's limit was reached.
  case overflow
  case upstreamProtocolError
  case faultAbort(FaultPolicy.Abort)
  /// An AuthorizationPolicy said no; nil when no ALLOW rule matched.
  case accessDenied(policy: String?)
  /// A CUSTOM AuthorizationPolicy names an authorizer that is not available.
  case authorizerUnavailable(policy: String)
  /// A RequestAuthentication does not accept the request's token, or wants one.
  case tokenRefused(TokenError)
  /// A STRICT PeerAuthentication rejected a caller without mutual TLS.
  case mutualTLSRequired
  case rateLimited
  case malformedRequest(token: String)
  case headersTooLarge
  case bodyTooLarge
  /// The workload left or never was here; the sender may try elsewhere, whatever the method.
  case notProcessed
  case streamIdle
  case overloaded

  public enum ConnectFailure: Hashable, Sendable {
    case refused, timedOut, unreachable
    case tls(TLSFault, String)
    case outOfFiles
    case noLocalPort
    case dns
    /// The endpoint is on the node's own host, which requires the permission with this key in the cluster file.
    case notGranted(String)

    /// Whether this host ran out of a resource, so that the failure does not count against the endpoint.
    public var isLocal: Bool { self == .outOfFiles || self == .noLocalPort }

    /// - Parameter isToNode: the connection was for the mesh port of another node.
    public func cause(isToNode: Bool) -> CallCause {
      switch self {
      case .refused: isToNode ? .nodeUnreachable : .connectionRefused
      case .timedOut: isToNode ? .nodeUnreachable : .connectTimeout
      case .unreachable: isToNode ? .nodeUnreachable : .noRouteToHost
      case .tls(let fault, _): fault.cause
      case .outOfFiles: .overload
      case .noLocalPort: .noLocalPort
      case .dns: .dns
      case .notGranted: .connect
      }
    }
  }
}

/// The answer a `ProxyError` becomes (Envoy, response flags).
public struct LocalReply: Hashable, Sendable {
  public var status: UInt16
  public var body: String
  public var flags: ResponseFlags
  /// `%RESPONSE_CODE_DETAILS%`: no blank, no quote.
  public var details: String
  /// Adds `x-envoy-overloaded: true`.
  public var isOverloaded = false
  /// Set when a gRPC client is to see exactly this status (`abort.grpcStatus`).
  public var grpcStatus: UInt8?

  public init(status: UInt16, body: String, flags: ResponseFlags, details: String) {
    self.status = status
    self.body = body
    self.flags = flags
    self.details = details
  }

  /// - Parameter isRetried: the request had been retried before this failure, which the reset texts mention.
  public init(_ error: ProxyError, isRetried: Bool = false) {
    func reset(_ reason: String, _ flags: ResponseFlags, status: UInt16 = 503) -> LocalReply {
      let when = isRetried ? "retried and the latest reset reason" : "reset reason"
      return LocalReply(
        status: status, body: "upstream connect error or disconnect/reset before headers. \(when): \(reason)", flags: flags,
        details: "upstream_reset_before_response_started{\(Self.token(reason))}")
    }
    switch error {
    case .noRoute: self.init(status: 404, body: "", flags: .noRouteFound, details: "route_not_found")
    case .noCluster(let isGatewayAPI):
      self.init(status: isGatewayAPI ? 500 : 503, body: "", flags: .noClusterFound, details: "cluster_not_found")
    case .blackHole: self.init(status: 502, body: "", flags: [], details: "direct_response")
    case .noHealthyUpstream:
      self.init(status: 503, body: "no healthy upstream", flags: .noHealthyUpstream, details: "no_healthy_upstream")
    case .requestTimeout:
      self.init(status: 504, body: "upstream request timeout", flags: .upstreamRequestTimeout, details: "response_timeout")
    case .perTryTimeout:
      self.init(
        status: 504, body: "upstream request timeout", flags: .upstreamRequestTimeout, details: "upstream_per_try_timeout")
    case .connectFailed(.outOfFiles): self = reset(Self.text(.outOfFiles), .overloadManager)
    case .connectFailed(let failure):
      self = reset(Self.text(failure), failure == .dns ? .dnsResolutionFailed : .upstreamConnectionFailure)
    case .upstreamClosed: self = reset("connection termination", .upstreamConnectionTermination)
    case .upstreamReset: self = reset("remote reset", .upstreamRemoteReset)
    case .localReset: self = reset("local reset", .localReset)
    case .overflow:
      self = reset("overflow", .upstreamOverflow)
      isOverloaded = true
    case .upstreamProtocolError: self = reset("protocol error", .upstreamProtocolError, status: 502)
    case .faultAbort(let abort): self.init(abort)
    case .accessDenied(let policy):
      self.init(
        status: 403, body: "RBAC: access denied", flags: [],
        details: "rbac_access_denied_matched_policy[\(policy.map(Self.token) ?? "none")]")
    case .authorizerUnavailable(let policy):
      self.init(
        status: 403, body: "external authorization is not available", flags: .unauthorizedExternalService,
        details: "ext_authz_error{\(Self.token(policy))}")
    case .tokenRefused(let error):
      self.init(
        status: error == .audience ? 403 : 401, body: error.description, flags: [],
        details: "jwt_authn_access_denied{\(Self.token(error.description))}")
    case .mutualTLSRequired:
      self.init(status: 403, body: "mutual TLS required", flags: [], details: "mutual_tls_required")
    case .rateLimited:
      self.init(status: 429, body: "local_rate_limited", flags: .rateLimited, details: "local_rate_limited")
    case .malformedRequest(let token):
      self.init(status: 400, body: "Bad Request", flags: .downstreamProtocolError, details: Self.token(token))
    case .headersTooLarge:
      self.init(status: 431, body: "", flags: .downstreamProtocolError, details: "headers_too_large")
    case .bodyTooLarge:
      self.init(status: 413, body: "Payload Too Large", flags: .downstreamProtocolError, details: "request_payload_too_large")
    case .notProcessed: self.init(status: 503, body: "", flags: .localReset, details: "workload_not_here")
    case .streamIdle: self.init(status: 408, body: "stream timeout", flags: .streamIdleTimeout, details: "stream_idle_timeout")
    case .overloaded:
      self.init(status: 503, body: "envoy overloaded", flags: .overloadManager, details: "overload")
      isOverloaded = true
    }
  }

  /// Whether the reply is a denial by an access policy.
  public var isDenial: Bool {
    ["rbac_", "ext_authz_", "jwt_authn_", "mutual_tls_", "login_denied", "path_denied"].contains { details.hasPrefix($0) }
  }

  private init(_ abort: FaultPolicy.Abort) {
    switch abort {
    case .http(let status):
      self.init(status: status, body: "fault filter abort", flags: .faultInjected, details: "fault_filter_abort")
    case .grpc(let code):
      self.init(status: 200, body: "fault filter abort", flags: .faultInjected, details: "fault_filter_abort")
      grpcStatus = code
    }
  }

  private static func text(_ failure: ProxyError.ConnectFailure) -> String {
    switch failure {
    case .refused: "remote connection failure, transport failure reason: delayed connect error: Connection refused"
    case .unreachable: "remote connection failure, transport failure reason: delayed connect error: No route to host"
    case .timedOut: "connection timeout"
    case .outOfFiles: "local connection failure, transport failure reason: Too many open files"
    case .tls(_, let reason): "remote connection failure, transport failure reason: TLS_error: \(reason)"
    case .noLocalPort: "local connection failure, transport failure reason: Cannot assign requested address"
    case .dns: "dns resolution failure"
    case .notGranted(let right): "the endpoint needs \(right) of the cluster file"
    }
  }

  /// Blanks and what would break a log field become underscores.
  private static func token(_ text: String) -> String {
    String(
      decoding: text.utf8.map { $0 > ASCII.space && $0 < ASCII.delete && $0 != ASCII.quote ? $0 : ASCII.underscore },
      as: UTF8.self)
  }

  /// The `grpc-status` a gRPC client sees for an HTTP status; the reply itself is 200 and its body goes to `grpc-message`.
  public static func grpcStatus(forHTTP status: UInt16) -> UInt8 {
    switch status {
    case 400: 13
    case 401: 16
    case 403: 7
    case 404: 12
    case 429, 502, 503, 504: 14
    default: 2
    }
  }
}
