import HTTPCodec
import Primitives
import SnapshotModel

extension RetryDecision {
  /// For each condition on which a request may have run, a failure that it covers.
  private static let failures: [(condition: RetryConditions, outcome: AttemptOutcome)] = [
    (.reset, .reset), (.serverError, .response(AttemptResponse(status: 500))),
    (.gatewayError, .response(AttemptResponse(status: 502))), (.retriable4xx, .response(AttemptResponse(status: 409))),
    (.rateLimited, .response(AttemptResponse(status: 429, isRateLimited: true))), (.grpcCancelled, grpc(1)),
    (.grpcDeadlineExceeded, grpc(4)), (.grpcResourceExhausted, grpc(8)), (.grpcInternal, grpc(13)),
    (.grpcUnavailable, grpc(14)),
  ]

  private static func grpc(_ status: UInt8) -> AttemptOutcome { .response(AttemptResponse(status: 200, grpcStatus: status)) }

  /// The conditions of a policy on which a request is not sent again, because of its method.
  static func conditions(of policy: RetryPolicy, withheldFrom method: HTTPMethod) -> RetryConditions {
    var random: SeededGenerator = SeededGenerator(seed: 0)
    var withheld: RetryConditions = []
    for (condition, outcome) in failures where policy.conditions.contains(condition) {
      let decision = RetryDecision(RetryInput(policy: policy, outcome: outcome, method: method), random: &random)
      if decision == .giveUp(.notIdempotent) { withheld.insert(condition) }
    }
    return withheld
  }
}
