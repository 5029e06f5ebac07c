import HTTPCodec
import Networking
import Primitives
import SnapshotModel
import Traffic

/// Verifies the request's JWT, edits the request for the application, and stores the claims for later steps.
enum JWTStep {
  static func run(_ request: some RequestSubject, _ pipeline: AdmissionPipeline) -> StepResult {
    guard let policies = pipeline.policies else { return .passed }
    let worker = request.worker
    do throws(Admission.Refusal) {
      pipeline.findings.claims = try worker.admission.authenticate(&request.head, by: policies, at: worker.loop.now)
      return .passed
    } catch {
      return .refused(error)
    }
  }
}

/// One worker's cache of verified tokens.
struct TokenVerifier {
  /// Called when a JWKS lacks a token's key.
  private let onMissingKey: @Sendable (TokenRule.KeySource) -> Void
  private var verified = VerifiedTokens()
  private var lastMisses: [TokenRule.KeySource: Instant] = [:]

  init(onMissingKey: @escaping @Sendable (TokenRule.KeySource) -> Void) { self.onMissingKey = onMissingKey }

  mutating func authenticate(
    _ head: inout RequestHead, by policies: InboundPolicies, at now: Instant
  ) throws(Admission.Refusal) -> VerifiedClaims? {
    defer { if let source = verified.takeLacking() { reportMiss(in: source, at: now) } }
    return try policies.authenticate(&head, at: wallClockMilliseconds() / 1000, &verified)
  }

  private mutating func reportMiss(in source: TokenRule.KeySource, at now: Instant) {
    if case .inline = source { return }
    if let last = lastMisses[source], now - last < ProxyLimits.missedKeyPause { return }
    lastMisses[source] = now
    onMissingKey(source)
  }
}
