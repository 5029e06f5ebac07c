import Traffic

/// Refuses a caller without an identity where the port is `STRICT`, before an authorizer or a filter sees the call.
enum PeerAuthenticationStep {
  static func run(_ subject: some AdmissionSubject, _ pipeline: AdmissionPipeline) -> StepResult {
    if case .workload = pipeline.point.kind, subject.hasIdentity { return .passed }
    return StepResult(pipeline.policies?.refusal(ofPeer: pipeline.point.call(nil, of: subject, claims: nil)))
  }
}
