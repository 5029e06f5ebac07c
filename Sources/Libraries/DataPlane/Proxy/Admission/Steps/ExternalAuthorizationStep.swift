import SnapshotModel
import Traffic

/// Asks authorizers outside the proxy, one after another: the pipeline runs the step again after each that allows the call.
enum ExternalAuthorizationStep {
  /// Asks the providers of the CUSTOM policies that match.
  static func run(_ subject: some AdmissionSubject, _ pipeline: AdmissionPipeline) -> StepResult {
    guard let policies = pipeline.policies else { return .passed }
    switch pipeline.withCall(of: subject, { policies.externalCheck(from: pipeline.cursor.authorizer, about: $0) }) {
    case nil: return .passed
    case .unavailable(let refusal): return .refused(refusal)
    case .ask(let authorizer, let number):
      guard pipeline.point.localWorkload(calledBy: subject.sourceLocal) != nil else {
        return .refused(Admission.Refusal(.authorizerUnavailable(policy: "\(authorizer.service)")))
      }
      return .asks(.authorizer(authorizer, number: number))
    }
  }

  /// Calls the authorizers of the route's rule, then of the chosen backend, before the route modifies the request.
  static func runForRoute(_ request: some RequestSubject, _ pipeline: AdmissionPipeline) -> StepResult {
    guard let exchange = request.routedRequest else { return .passed }
    let all = (exchange.route?.authorizers ?? []) + (exchange.chosenDestination?.authorizers ?? [])
    let number = pipeline.cursor.authorizer
    guard number < all.count else { return .passed }
    // A missing authorizer gets the same response as a missing backend.
    guard let cluster = all[number].cluster, request.sourceLocal != nil else {
      return .refused(Admission.Refusal(.noCluster(isGatewayAPI: true)))
    }
    return .asks(.authorizer(all[number].authorizer, number: number, cluster: cluster))
  }
}
