import Cluster
import Membership
import Networking
import Primitives
import SnapshotModel

/// An extra service that includes a workload while an HTTP check passes: `db` for the primary, `db-replicas` for others.
public struct ServiceCheck: Sendable, Hashable {
  public let service: DNSLabel
  public let port: UInt16
  public let path: String

  public init(service: DNSLabel, port: UInt16, path: String) {
    self.service = service
    self.port = port
    self.path = path
  }

  func label(isPassing: Bool) -> WorkloadRegistryEntry.Label {
    WorkloadRegistryEntry.Label(
      key: FailoverLabels.key(ofService: service.string), value: FailoverLabels.value(isPassing: isPassing))
  }

  /// Returns this service's check, with the times and thresholds of the workload's own.
  private func check(like own: HealthCheck) -> HealthCheck {
    var check = own
    check.method = .http(path: path)
    return check
  }

  func probe(_ workload: WorkloadRegistration, _ owners: ApplicationOwners, by probe: inout HealthProbe, on loop: EventLoop)
    async -> HealthVerdict
  {
    await probe.probe(
      SocketAddress(endpoint: workload.address, port: port), check(like: workload.healthCheck), of: owners, on: loop)
  }

  /// Repeats the check and reports each change of its verdict, until the task is cancelled.
  func watch(
    _ workload: WorkloadRegistration, _ owners: ApplicationOwners, isPassing first: Bool, on loop: EventLoop,
    changed: (HealthVerdict) async -> Void
  ) async {
    var tally = HealthTally()
    var asker = HealthProbe()
    var grace = AgentGracePeriod()
    var isPassing = first
    var told: HealthVerdict? = first ? .healthy : nil
    let own = workload.healthCheck
    while !Task.isCancelled {
      let asked = ContinuousClock.now
      let verdict = await probe(workload, owners, by: &asker, on: loop)
      if await !grace.excuses(
        verdict, askedAt: asked, port: port, of: workload, isHealthy: isPassing && asker.stranger == nil, on: loop)
      {
        if tally.count(verdict, isHealthy: isPassing, own) != nil { isPassing.toggle() }
        let agreesWithTally = isPassing == (verdict == .healthy)
        if agreesWithTally, verdict != told {
          told = verdict
          if !Task.isCancelled { await changed(verdict) }
        }
      }
      try? await Task.sleep(for: tally.isUndecided(isHealthy: isPassing) ? min(.milliseconds(100), own.period) : own.period)
    }
  }
}

extension ServiceCheck {
  /// The checks that pass for an application that registers again; none for a new one. A wrong guess would close connections,
  /// so each result is taken from the workload's last registry entry, or else from a probe.
  static func passing(
    of registration: WorkloadRegistration, _ owners: ApplicationOwners, in cluster: ClusterRuntime, on loop: EventLoop
  ) async -> Set<
    ServiceCheck
  > {
    let registersAgain = registration.outboundPort != nil
    guard registersAgain else { return [] }
    let key = RegistryKey.workload(cluster.local.name, namespace: registration.namespace, name: registration.name)
    let publishedLabels = cluster.view.registry.workload(key, live: [])?.entry.labels ?? []
    var passing = Set(registration.serviceChecks.filter { publishedLabels.contains($0.label(isPassing: true)) })
    for check in registration.serviceChecks
    where !passing.contains(check) && !publishedLabels.contains(check.label(isPassing: false)) {
      var probe = HealthProbe()
      if await check.probe(registration, owners, by: &probe, on: loop) == .healthy { passing.insert(check) }
    }
    return passing
  }
}
