import Primitives
import Telemetry

/// One worker's counts of what policies did to calls: the refused calls, the dry-run decisions, and the changed responses.
struct PolicyCounts {
  var responses = ResponseCounts()
  private var refusals = RefusalCounts()
  private var dryRuns = DryRunTelemetry()

  var dryRunMetrics: DryRunMetrics { dryRuns.metrics }

  mutating func install(_ state: ServingState) { dryRuns.install(state) }

  mutating func count(_ call: RefusedCall, detail: String, at now: Instant) {
    refusals.add(call, detail: detail, during: now...now)
  }

  mutating func count(dryRunOf decision: DecisionTrace) {
    guard let result = decision.dryRun else { return }
    dryRuns.count(result, by: decision.policies, ofRequest: decision.isRequest, at: decision.place)
  }

  /// The calls that were refused since the last time.
  mutating func takeRefusals() -> RefusalCounts { exchange(&refusals, with: RefusalCounts()) }
}
