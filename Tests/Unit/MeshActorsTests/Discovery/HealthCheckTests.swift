import Testing

@testable import MeshActors

@Suite struct HealthCheckTests {
  // MARK: Thresholds (Kubernetes, readiness probes)

  @Test func `thresholds count answers in a row`() {
    var check = HealthCheck()
    (check.successThreshold, check.failureThreshold) = (2, 3)
    var tally = HealthTally()
    let bad = HealthVerdict.unhealthy("no")
    var isHealthy = false
    var changes: [HealthVerdict] = []
    for verdict in [HealthVerdict.healthy, bad, .healthy, .healthy, bad, bad, .healthy, bad, bad, bad, bad, .healthy, .healthy]
    {
      guard let certain = tally.count(verdict, isHealthy: isHealthy, check) else { continue }
      isHealthy = certain == .healthy
      changes.append(certain)
    }
    #expect(changes == [.healthy, bad, .healthy])
  }

  @Test func `an answer that contradicts what is published is asked again soon`() {
    var tally = HealthTally()
    var check = HealthCheck()
    check.failureThreshold = 3
    #expect(!tally.isUndecided(isHealthy: true))
    _ = tally.count(.unhealthy("no"), isHealthy: true, check)
    #expect(tally.isUndecided(isHealthy: true))
    _ = tally.count(.healthy, isHealthy: true, check)
    #expect(!tally.isUndecided(isHealthy: true))
  }
}
