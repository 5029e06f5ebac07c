import SnapshotModel
import Traffic

/// Blocks opaque connections to the HTTP ports of a workload whose access controls check only requests. The application might
/// parse as a request what the proxy does not.
enum OpaqueConnectionStep {
  /// Rejects connections that would need an HTTP authorizer's approval, and checks the rest with the other authorizers.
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
