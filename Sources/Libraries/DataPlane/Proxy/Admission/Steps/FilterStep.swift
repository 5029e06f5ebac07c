import HTTPCodec
import SnapshotModel
import Traffic

/// Runs the filters of one phase, and those of earlier phases that have not run. The pipeline runs the step again after each pause.
enum FilterStep {
  static func run(_ phase: FilterPhase, _ request: some RequestSubject, _ pipeline: AdmissionPipeline) -> StepResult {
    while let filter = pipeline.filters?.takeCheck(through: phase) {
      let result = check(filter.action, request, pipeline)
      guard case .passed = result else { return result }
    }
    let code = pipeline.filters?.start(through: phase, on: request.worker) ?? []
    return code.isEmpty ? .passed : .runs(code)
  }

  private static func check(
    _ action: SelectedFilter.Action, _ request: some RequestSubject, _ pipeline: AdmissionPipeline
  ) -> StepResult {
    switch action {
    case .authorizer(let authorizer): return .asks(.authorizer(authorizer, number: 0))
    case .localLimit(let limiter, let rules): return RateLimitStep.count(request, by: limiter, rules, pipeline)
    case .globalLimit(let policy): return RateLimitStep.count(request, by: policy, pipeline)
    case .refusal(let refusal): return .refused(refusal)
    case .responses(let inserted): return StepResult(inserted.response(to: request.head))
    case .headers(let mutations):
      guard let exchange = request.routedRequest else {
        request.head.headers.apply(mutations, ExchangeValues?.none)
        return .passed
      }
      if pipeline.point.kind.isBeforeUpstream, pipeline.cursor.steps.first == .otherFilters { exchange.keepForGateway() }
      exchange.mutate(by: mutations)
      return .passed
    case .code: preconditionFailure("code is started, not checked")
    }
  }
}
