import SnapshotModel
import Traffic

/// Keeps opaque connections from the HTTP ports of a workload whose guards judge only requests. The application might understand as
/// a request what the proxy does not.
enum OpaqueConnectionStep {
  /// Refuses those that an HTTP authorizer would have to allow, and asks the other authorizers about the rest.
  static func runForAuthorizers(_ connection: some ConnectionSubject, _ pipeline: AdmissionPipeline) -> StepResult {
    if case .workload(let target) = pipeline.point.kind, target.declared.isHTTP, let policies = pipeline.policies,
      let refusal = pipeline.withCall(of: connection, { policies.refusal(ofOpaque: $0, at: target.declared) })
    {
      return .refused(refusal)
    }
    return ExternalAuthorizationStep.run(connection, pipeline)
  }

  static func runForTokens(_ pipeline: AdmissionPipeline) -> StepResult {
    guard case .workload(let target) = pipeline.point.kind, pipeline.policies?.requiresToken(at: target.declared) == true
    else { return .passed }
    return .refused(Admission.Refusal(.accessDenied(policy: nil)))
  }
}
