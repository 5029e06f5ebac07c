import HTTPCodec
import Primitives
import SnapshotModel

/// How one attempt ended. `RetryInput.isSent` says separately whether the request was sent.
public enum AttemptOutcome: Hashable, Sendable {
  case connectFailed
  /// The peer said that it did not process the request: refused stream, stream above GOAWAY's last, or a node without the workload.
  case notProcessed
  /// The connection or stream ended before response headers.
  case reset
  /// The whole connection to the endpoint's node ended before response headers.
  case nodeLost
  /// The endpoint's node is silent. This is no failure, and the attempt may yet be answered.
  case suspected
  case perTryTimeout
  case response(AttemptResponse)
}

/// The parts of a response head that retry conditions read.
public struct AttemptResponse: Hashable, Sendable {
  public var status: UInt16
  /// In headers of a response without body (trailers-only); nil otherwise.
  public var grpcStatus: UInt8?
  /// Marked `x-envoy-overloaded`, `x-envoy-ratelimited`.
  public var isOverloaded: Bool
  public var isRateLimited: Bool
  /// Whether the response has one of the headers that make it retriable.
  public var hasRetriableHeader = false

  public init(status: UInt16, grpcStatus: UInt8? = nil, isOverloaded: Bool = false, isRateLimited: Bool = false) {
    self.status = status
    self.grpcStatus = grpcStatus
    self.isOverloaded = isOverloaded
    self.isRateLimited = isRateLimited
  }
}

/// The input of a retry decision.
public struct RetryInput: Hashable, Sendable {
  /// nil = no retries.
  public var policy: RetryPolicy?
  public var outcome: AttemptOutcome
  /// Whether bytes were sent that the peer has not reported as unprocessed. Only the upstream connection may clear it.
  public var isSent = true
  /// The connection was reused from the pool, and its peer has sent nothing since the request.
  public var isStale = false
  /// The whole connection to another site has ended.
  public var isBetweenSites = false
  /// Another node or a gateway stands before the application, so the end of a connection does not show that the application has ended it.
  public var isThroughNode: Bool = false
  /// The attempt has failed on the way to the endpoint's node.
  public var isOfNetwork: Bool = false
  /// Set if a workload's application has reset the request: the reply that the workload's side gives for that. The attempt counts
  /// as both a reset and this response, so that `retryOn` means the same on the application's node and on others.
  public var answerToReset: AttemptResponse?
  /// The endpoint is a workload of this node, and the cluster has another endpoint. An unsent request then counts as `notProcessed`,
  /// as it would if the workload ran on another node.
  public var mayRepick: Bool = false
  /// Running the request again, after its first run, does no harm.
  public var isIdempotent: Bool
  /// The request changes nothing, so a copy may even run after its answer.
  public var isSafe: Bool
  /// The number of retries that the policy has already allowed.
  public var retriesDone = 0
  /// Times the request was already sent elsewhere because a node had not processed it.
  public var repicksDone = 0
  /// Times the request has left a silent node, or got another attempt beside it.
  public var movesDone: Int = 0
  public var hasReconnected = false
  /// The request body can be sent once more from its first byte.
  public var canReplayBody = true
  /// A byte of a response has gone to the client.
  public var hasResponseBegun = false
  /// Concurrent retries and requests of the cluster.
  public var load = ClusterLoad()
  /// `connectionPool.http.maxRetries`; nil = the default budget.
  public var maxRetries: Int?
  /// `retryBudget`, which takes the place of `maxRetries`.
  public var budget: ConnectionPoolPolicy.RetryBudget?
  /// Whether the back-off is a minimum wait (Gateway API). Otherwise jitter may reduce the wait to zero (Envoy).
  public var waitsAtLeastBackoff = false

  public init(policy: RetryPolicy?, outcome: AttemptOutcome, method: HTTPMethod) {
    self.policy = policy
    self.outcome = outcome
    isIdempotent = method.isIdempotent
    isSafe = method.isSafe
  }
}

/// Whether a request is sent again, and if not, why. Requests of clients and the proxy's own calls both go by it.
public enum RetryDecision: Hashable, Sendable {
  /// Resend at once on another connection. The endpoint is not to blame, and the attempt does not count.
  case reconnect
  /// Resend at once to another endpoint. This counts towards `repicksDone`, not against the retry policy.
  case repick
  /// Send it again after the pause; counts as a retry.
  case retry(after: Duration)
  /// Leave the silent node and send it elsewhere at once. This counts towards `movesDone`.
  case move
  /// Send a copy elsewhere at once, and take the first answer. This counts towards `movesDone`.
  case hedge
  /// After a suspicion, the attempt goes on alone.
  case giveUp(Reason)

  public enum Reason: Hashable, Sendable {
    case noPolicy, conditionNotListed, notIdempotent, exhausted, bodyNotReplayable, responseBegun, overBudget, markedByUpstream
  }

  public var sendsAgain: Bool { if case .giveUp = self { false } else { true } }

  /// A sent request is retried only if that does no harm or the condition was configured explicitly. Istio is less strict.
  public init(_ input: RetryInput, random: inout SeededGenerator) {
    self = Self.decide(input, random: &random)
  }

  /// Tries the remedies in this order: another connection, another endpoint for a request that was never processed, and last a
  /// retry by the policy. Only that one counts against the policy's attempts and the retry budget.
  private static func decide(_ input: RetryInput, random: inout SeededGenerator) -> RetryDecision {
    if input.hasResponseBegun { return .giveUp(.responseBegun) }
    guard input.canReplayBody else { return .giveUp(.bodyNotReplayable) }
    let policy = input.policy.flatMap { $0.attempts > 0 ? $0 : nil }
    if input.outcome == .suspected { return decideInSilence(input, hasPolicy: policy != nil) }
    // A write that went to another node may still run there, and undo a later write. An error tells its caller so.
    let isCutOff = input.outcome == .nodeLost || input.isBetweenSites || (input.outcome == .reset && input.isThroughNode)
    let isHarmless = !input.isSent || input.isSafe || (input.isIdempotent && !isCutOff)
    let isConnectionsFault = input.isStale || (input.isBetweenSites && !input.hasReconnected)
    // Where the policy itself retries resets, they count against its attempts.
    let isCounted = input.isSent && policy?.conditions.contains(.reset) == true
    if isConnectionsFault, isHarmless, !isCounted { return .reconnect }
    let isRetriedAnyway = policy.map { $0.lists(input, in: $0.conditions) && input.retriesDone < $0.attempts } ?? false
    let isUnprocessed = input.outcome == .notProcessed || (input.mayRepick && !isRetriedAnyway)
    if isUnprocessed, !input.isSent, input.repicksDone < TrafficLimits.repicksMax { return .repick }
    guard let policy else { return .giveUp(.noPolicy) }
    if case .response(let response) = input.outcome {
      let mayRetryLimited = policy.conditions.contains(.rateLimited) && !response.isOverloaded
      if response.isOverloaded || (response.isRateLimited && !mayRetryLimited) { return .giveUp(.markedByUpstream) }
    }
    // A lost node is no fault of the request or the application. For safe requests, every policy covers it.
    let isImplied = input.isSafe && (input.outcome == .nodeLost || input.isOfNetwork)
    guard isImplied || policy.lists(input, in: policy.conditions) else { return .giveUp(.conditionNotListed) }
    guard isHarmless || policy.lists(input, in: policy.conditions.subtracting(policy.implied)) else {
      return .giveUp(.notIdempotent)
    }
    guard input.retriesDone < policy.attempts else { return .giveUp(.exhausted) }
    // Retries after losing a node add no load: other nodes merely take over its requests, which all fail at once.
    let addsLoad = input.isSent && input.outcome != .nodeLost
    guard input.load.allowsRetry(addsLoad: addsLoad, maxRetries: input.maxRetries, budget: input.budget) else {
      return .giveUp(.overBudget)
    }
    // A back-off that would outlast the request's timeout is cut short by it.
    let jitter = backoff(base: policy.backoff, retry: input.retriesDone, random: &random)
    return .retry(after: input.waitsAtLeastBackoff ? policy.backoff + jitter : jitter)
  }

  /// Decides about a request whose endpoint's node is silent. A request that was sent stays queued on its connection, and runs when
  /// the silence ends. So only a safe one gets a copy.
  private static func decideInSilence(_ input: RetryInput, hasPolicy: Bool) -> RetryDecision {
    guard input.movesDone < TrafficLimits.movesMax else { return .giveUp(.exhausted) }
    guard input.isSent else { return .move }
    guard input.isSafe else { return .giveUp(.notIdempotent) }
    // A silent site is awaited for minutes, so a first attempt that stayed would keep the caller from its 503.
    if input.isBetweenSites { return .move }
    return hasPolicy || input.isStale ? .hedge : .giveUp(.noPolicy)
  }

  /// Full jitter: uniform in [0, base × (2^(retry + 1) − 1)], at most ten times the base (Envoy, "exponential backoff").
  public static func backoff(base: Duration, retry: Int, random: inout SeededGenerator) -> Duration {
    let factor = min((1 << min(max(0, retry) + 1, 16)) - 1, TrafficLimits.backoffMaxFactor)
    return random.duration(in: .zero...max(.zero, base * factor))
  }
}

extension RetryPolicy {
  /// Whether the outcome matches any of the `retryOn` conditions, as Envoy defines them.
  fileprivate func lists(_ input: RetryInput, in conditions: RetryConditions) -> Bool {
    if let answer = input.answerToReset {
      if lists(answer, in: conditions) { return true }
    } else if case .response(let response) = input.outcome {
      return lists(response, in: conditions)
    }
    var matching: RetryConditions = [.reset, .serverError, .gatewayError]
    if !input.isSent {
      matching.formUnion([.resetBeforeRequest, input.outcome == .notProcessed ? .refusedStream : .connectFailure])
    }
    return !conditions.isDisjoint(with: matching)
  }

  private func lists(_ response: AttemptResponse, in conditions: RetryConditions) -> Bool {
    let status = response.status
    if conditions.contains(.serverError), (500...599).contains(status) { return true }
    if conditions.contains(.gatewayError), (502...504).contains(status) { return true }
    if conditions.contains(.retriable4xx), status == 409 { return true }
    if conditions.contains(.rateLimited), response.isRateLimited { return true }
    if conditions.contains(.retriableHeaders), response.hasRetriableHeader { return true }
    if conditions.contains(.retriableStatusCodes), statusCodes.contains(status) { return true }
    switch response.grpcStatus {
    case 1: return conditions.contains(.grpcCancelled)
    case 4: return conditions.contains(.grpcDeadlineExceeded)
    case 8: return conditions.contains(.grpcResourceExhausted)
    case 13: return conditions.contains(.grpcInternal)
    case 14: return conditions.contains(.grpcUnavailable)
    default: return false
    }
  }
}
