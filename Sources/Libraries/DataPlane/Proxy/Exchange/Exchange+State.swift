import HTTP2
import HTTPCodec
import Networking
import Primitives
import SnapshotModel
import Telemetry
import Traffic

// The state of an exchange for one request, by subject. Each value begins anew with every request, as a whole.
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
    /// The request was whole before it was admitted: its copies go out afterwards.
    var areMirrorsDue = false
    /// Those that a route or a patch has removed.
    var omitted: AttemptHeaders = []
    /// The caller's own settings (`x-envoy-…`), where it sends some.
    var overrides: RequestOverrides?
    /// The address of the request's host, where a ServiceEntry has taken the request for that address.
    var address: IPAddress?
    var cluster: ClusterIndex?
    var clusterState: ClusterState?
    /// The field by which the balancer, or the session, finds this client again; for the response.
    var stickyField: [UInt8]?
    /// Nil where the route selects no built-in filter.
    var builtins: BuiltinFilterChain?
  }

  /// One try to have the request answered (Envoy, "upstream request").
  struct Attempt {
    var began = Instant.zero
    var endpoint: Endpoint?
    var ticket: HostTicket?
    var upstream: (any Upstream)?
    /// The upstream takes the request.
    var isReady = false
    /// The attempt goes to another node, by mTLS.
    var isMesh = false
    /// It goes to a workload with the label of `LegacyHTTP`.
    var isLegacyHTTP = false
    /// The PROXY header of a new connection.
    var preface: [UInt8] = []
    /// The attempt is counted in the cluster's load, and as a retry.
    var isCounted = false
    var isRetryCounted = false
    /// During a release, the status of a response that is being passed on; else 0.
    var uncountedStatus: UInt16 = 0
    /// Set where it leaves the mesh for a service that has policies.
    var egress: EgressAdmission?
    /// Where it waits for a connection.
    var queue: ConnectionQueue?
    /// The request waits no longer: it tries at the end of this turn.
    var isWoken = false
  }

  struct RetryState {
    /// Tries that have begun.
    var attempts = 0
    /// The attempts that count against the policy.
    var count = 0
    var repicks = 0
    /// The endpoints of those tries.
    var tried: [UInt64] = []
    /// The earlier attempts; nil where none has failed.
    var failures: FailedAttempts?
    /// A kept connection failed this request; the next one is new.
    var mustOpenNew = false

    init() {}

    /// With the storage that the last request had.
    init(reusing tried: inout [UInt64]) {
      swap(&self.tried, &tried)
      // There is nearly always one, and `removeAll` costs as much as four.
      while self.tried.popLast() != nil {}
    }

    mutating func forgetAttempt() {
      _ = tried.popLast()
      attempts -= 1
    }
  }

  /// The request's body, as far as another try may need it again.
  struct RequestBody {
    var replay: [UInt8] = []
    var isReplayable = true
    var hasEnded = false
    /// When the last part was taken from the client.
    var movedAt: Instant = .zero
    /// Set for a body that is longer than most.
    var place: BodyPlace?

    init() {}

    /// With the storage that the last request had.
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
    var afterPause = Pause.none

    var isWaitingForEndpoint: Bool { pause != .none && afterPause == .endpoint }
    /// How long an answer may take, counted from the end of the request; nil: as long as it likes.
    var timeLimit: Duration?
    /// When that is over; known once the request has ended.
    var deadline = Instant.distantFuture
  }

  /// The step that follows a pause.
  enum Pause { case none, fault, retry, endpoint }

  /// Only of calls that are gRPC.
  struct GRPCCall {
    var status: UInt8?
    var requestMessages = GRPCMessageCounter()
    var responseMessages = GRPCMessageCounter()
    /// The endpoint is judged by the trailers.
    var isJudgedLater = false
    /// The time limit is the caller's own (`grpc-timeout`).
    var isCallersDeadline = false

  }

  /// Fields of the client that the proxy has changed, as they were.
  struct OriginalFields {
    var target: Range<Int>?
    var authority: Range<Int>?
    /// The whole head as the gateway's policies saw it, where its route changes fields that they may look at.
    var atGateway: KeptHead?
    /// The whole head, as it was before a workload of this node verified its token.
    var head: KeptHead?
    /// `x-forwarded-client-cert`, as it was before the caller's identity was added for an application of this node.
    var clientCertificate: [UInt8]?
    /// The headers that authorizers and patches add to the response.
    var additions: ResponseAdditions?
    /// Names as the client wrote them, where the mesh keeps their case and the caller is a node that told them.
    var spellings: [UInt8]?
    /// A login has paused or answered the request. One that passes at once gets no cookie.
    var maySetLoginCookie = false
  }

  /// Apart from the exchange, since few requests have one.
  final class KeptHead {
    let head: RequestHead
    init(_ head: RequestHead) { self.head = head }
  }

  /// Apart from the exchange, since few responses have some.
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
    /// Only where requests are logged.
    var startMilliseconds: UInt64 = 0
    var requestEnded = Instant.zero
    var status: UInt16 = 0
    var flags: ResponseFlags = []
    var details = ""
    var transportFailure = ""
    var tlsFault: TLSFault?
    /// Why the current attempt, or the request, has failed, where that is more than the flags say.
    var cause: CallCause?
    /// The request has waited for a client that reads slowly, or for an endpoint of a service that asks for that.
    var hasWaitedOnPurpose: Bool = false
    /// The request has ended while it waited for a connection of its pool.
    var hasLeftQueue: Bool = false
    /// Of the latest attempt that failed.
    var isNodeLost: Bool = false
    var lacksExtendedConnect: Bool = false
    var upstreamCause: HTTP2Cause?
    var downstreamCause: HTTP2Cause?
    var requestBodyBytes: UInt64 = 0
    var responseBodyBytes: UInt64 = 0
    var responseHeadBytes: UInt64 = 0
    var serviceMilliseconds: UInt64?
    var upstreamAddress = ""
    var upstreamLocalAddress = ""
    /// When the last part of the response was passed on, and whether it has a length.
    var responseMoved: Instant = .zero
    var hasLength: Bool = false
    /// The client has given up on a server that had fallen silent in the middle of such a response.
    var isStalled: Bool = false
    /// The response's head told the client that the connection ends after it.
    var closesAfter = false
    /// Kept for the log, where it asks for more than the rest of this.
    var notes: LogNotes?
  }
}
