import HTTP2
import HTTPCodec
import Networking
import Primitives
import SnapshotModel
import Telemetry
import Traffic

// The per-request state of an exchange, grouped by topic. Each group is reset as a whole for every request.
extension Exchange {
  /// The two ends of the call.
  struct Peers {
    var source: WorkloadIndex?
    /// The calling workload, where it runs on this node: an index into the snapshot's `localWorkloads`.
    var sourceLocal: Int?
    /// The port of a workload of this node that the request came for.
    var inbound: InboundTarget?
    var destination: WorkloadIndex?
  }

  /// Where the request goes by the snapshot's rules.
  struct Routing {
    var plan = RoutePlan(route: nil, outcome: .notFound)
    var facts = RouteFacts.none
    /// The authorizers of its route have allowed the request.
    var isAuthorized = false
    var mirrors = Mirrors.tooEarly
    /// The per-attempt headers that a route or a patch has removed.
    var omitted: AttemptHeaders = []
    /// The caller's own settings (`x-envoy-…`), where it sends some.
    var overrides: RequestOverrides?
    /// The resolved address of the request's host, if a ServiceEntry matched the request by that address.
    var address: IPAddress?
    var cluster: ClusterIndex?
    /// The affinity header to add to the response, by which the load balancer or session recognises this client.
    var stickyField: [UInt8]?
    /// Nil where the route selects no built-in filter.
    var builtins: BuiltinFilterChain?
  }

  /// Mirrors get the request as its first attempt does, once its body is complete.
  enum Mirrors { case tooEarly, due, sent }

  /// One attempt to get a response from an upstream (Envoy, "upstream request").
  struct Attempt {
    var began = Instant.zero
    var upstream: (any Upstream)?
    /// The address for logs and traces. A retry that finds no endpoint keeps that of the attempt before, as in Envoy.
    var address: String = ""
    /// Whether the upstream connection is ready to accept the request.
    var isReady = false
    /// The attempt goes to another node, by mTLS.
    var isMesh = false
    /// The attempt goes to a workload with the label of `LegacyHTTP`.
    var isLegacyHTTP = false
    /// The PROXY header of a new connection.
    var preface: [UInt8] = []
    /// The egress admission, if the attempt leaves the mesh for a service that has policies.
    var egress: EgressAdmission?
  }

  /// Each attempt after the first follows a `RetryDecision`. Three kinds of decision are counted apart, in `count`, `repicks`
  /// and `moves`. A `reconnect` sets `mustOpenNew` instead.
  struct RetryState {
    /// All attempts started, including the first. Logs and traces show this number.
    var attempts = 0
    /// The `retry` decisions. Only these use up the retries that the policy allows.
    var count = 0
    /// The `repick` decisions.
    var repicks = 0
    /// The `move` and `hedge` decisions.
    var moves: Int = 0
    /// The attempts at silent nodes that go on beside the present one, oldest first; nil where there is none.
    var earlier: [EarlierAttempt]?
    /// A record of the attempts that have failed; nil if none has.
    var failures: FailedAttempts?
    /// A reused connection failed this request, so the next attempt must open a new one.
    var mustOpenNew = false
  }

  /// The request body, buffered as far as a retry may need it.
  struct RequestBody {
    var replay: [UInt8] = []
    var isReplayable = true
    var hasEnded = false
    /// A gateway has room for more of the body, and the client has sent none.
    var isAwaited: Bool = false
    /// When the last part was taken from the client.
    var movedAt: Instant = .zero
    /// The memory reservation for an unusually long body.
    var place: BufferReservation?

    init() {}

    /// Reuses the previous request's storage.
    init(reusing replay: inout [UInt8]) {
      swap(&self.replay, &replay)
      if self.replay.isEmpty { return }
      self.replay.removeAll(keepingCapacity: self.replay.capacity <= ProxyLimits.readBufferBytes)
    }
  }

  struct Timers {
    var total = TimerToken.none
    var perTry = TimerToken.none
    var pause = TimerToken.none
    var afterPause = Pause.retry
    /// The response timeout, counted from the end of the request; nil means no limit.
    var timeLimit: Duration?
    /// When the response timeout expires; known once the request has ended.
    var deadline = Instant.distantFuture
  }

  /// The step that follows a pause.
  enum Pause { case fault, retry, endpoint, application }

  /// The state that only gRPC calls have.
  struct GRPCCall {
    var status: UInt8?
    var requestMessages = GRPCMessageCounter()
    var responseMessages = GRPCMessageCounter()
    /// Whether the endpoint's success or failure is determined later, from the trailers.
    var isSettledLater = false
    /// The time limit is the caller's own (`grpc-timeout`).
    var isCallersDeadline = false
  }

  /// The original values of the client's headers that the proxy has changed.
  struct OriginalFields {
    var target: Range<Int>?
    var authority: Range<Int>?
    /// The whole head as the gateway's policies saw it, kept if the route changes headers that they may match on.
    var atGateway: KeptHead?
    /// The whole head, as it was before a workload of this node verified its token.
    var head: KeptHead?
    /// `x-forwarded-client-cert`, as it was before the caller's identity was added for an application of this node.
    var clientCertificate: [UInt8]?
    /// The headers that authorizers and patches add to the response.
    var additions: ResponseAdditions?
    /// The client's original header name case, if the mesh preserves case and the calling node has sent it.
    var spellings: [UInt8]?
    /// Whether the response may set a login cookie, which happens only if a login paused or answered the request.
    var maySetLoginCookie = false
  }

  /// A saved request head, allocated separately from the exchange because few requests need one.
  final class KeptHead {
    let head: RequestHead
    init(_ head: RequestHead) { self.head = head }
  }

  /// Extra response headers, allocated separately from the exchange because few responses have any.
  final class ResponseAdditions {
    var atGateway: [CheckResponse.Field] = []
    var atWorkload: [CheckResponse.Field] = []
    /// The patched routes of the gateway or caller, and of the workload.
    var clientRoute: ServedRoute?
    var workloadRoute: ServedRoute?
  }

  /// The values for metrics, logs and operators (Envoy, `StreamInfo`).
  struct StreamInfo {
    var began = Instant.zero
    /// The wall-clock start time, set only if access logging is enabled.
    var startMilliseconds: UInt64 = 0
    var requestEnded = Instant.zero
    var status: UInt16 = 0
    /// During a canary release, the status of a forwarded response that has not been counted yet; otherwise 0.
    var uncountedStatus: UInt16 = 0
    var flags: ResponseFlags = []
    var details = ""
    var transportFailure = ""
    var tlsFault: TLSFault?
    /// Why the current attempt, or the request, has failed, where that is more than the flags say.
    var cause: CallCause?
    /// Whether the request's delay was intended: it waited for a slow client, or for a service with `EndpointWait`.
    var hasWaitedOnPurpose: Bool = false
    /// The request has ended while it waited for a connection of its pool.
    var hasLeftQueue: Bool = false
    /// Whether the most recent failed attempt lost the node that it went to.
    var isNodeLost: Bool = false
    /// Whether that attempt failed because the upstream does not offer extended CONNECT.
    var lacksExtendedConnect: Bool = false
    /// What ended that attempt's HTTP/2 stream.
    var upstreamCause: HTTP2Cause?
    /// What ended the client's HTTP/2 stream, if the client has gone.
    var downstreamCause: HTTP2Cause?
    var requestBodyBytes: UInt64 = 0
    var responseBodyBytes: UInt64 = 0
    var responseHeadBytes: UInt64 = 0
    var serviceMilliseconds: UInt64?
    var upstreamLocalAddress = ""
    /// When the last part of the response was passed on, and whether it has a length.
    var responseMoved: Instant = .zero
    var hasLength: Bool = false
    /// Whether the client disconnected after the server stalled in the middle of a response of known length.
    var isStalled: Bool = false
    /// The response's head told the client that the connection ends after it.
    var closesAfter = false
    /// Extra values for the access log, kept only if its format needs them.
    var notes: LogNotes?
  }
}
