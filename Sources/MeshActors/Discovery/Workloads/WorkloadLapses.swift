/// Remembers when this node's workloads have crashed or become unhealthy.
struct WorkloadLapses {
  private struct Record {
    var latest: ContinuousClock.Instant
    var previous: ContinuousClock.Instant?
    /// Nil for a workload that has a port.
    var serviceWithoutPort: String?
  }

  private static let memory: Duration = .seconds(120)

  private var records: [WorkloadKey: Record] = [:]

  mutating func note(_ registration: WorkloadRegistration, at now: ContinuousClock.Instant) {
    records = records.filter { now - $0.value.latest < Self.memory }
    let service: String? = registration.port == nil ? "\(registration.namespace)/\(registration.service)" : nil
    records[registration.key] = Record(latest: now, previous: records[registration.key]?.latest, serviceWithoutPort: service)
  }

  func repeated(at now: ContinuousClock.Instant) -> RepeatedLapses {
    let repeated = records.filter { _, record in record.previous.map { now - $0 < Self.memory } ?? false }
    return RepeatedLapses(
      workloads: repeated.keys.map { "\($0)" }, servicesWithoutPort: repeated.values.compactMap(\.serviceWithoutPort))
  }
}
