import Membership
import Networking

/// What `LocalWorkloads` keeps of one registration.
struct RegisteredWorkload {
  var registration: WorkloadRegistration
  /// Names the registration among those that used the key; a late end of an older one changes nothing.
  var token: UInt64
  var outboundPort: UInt16
  var health: WorkloadHealth
  var createdAt: UInt64
  var sink: LocalWorkloads.EventSink
  var watch: Task<Void, Never>?
  var failedCheck: FailedCheck?
  /// The last two moments at which it has become unhealthy.
  var lapses: [ContinuousClock.Instant] = []
  /// The checks among `registration.serviceChecks` that pass.
  var passing: Set<ServiceCheck> = []
  var serviceErrors: [ServiceCheck: String] = [:]
  /// Only `registration.notReady` keeps it from being healthy.
  var isLastResort: Bool = false

  /// An ended container keeps its service's name and its callers waiting, until its successor takes its place.
  var awaitsSuccessor: Bool { health == .leaving && registration.isInReplacement }

  var labels: [WorkloadRow.Label] {
    registration.labels + registration.serviceChecks.map { $0.label(isPassing: passing.contains($0)) }
      + registration.labelsOfNode(isLastResort: isLastResort)
  }

  var checkedAddress: SocketAddress? {
    let port = registration.healthCheck.port ?? registration.port?.port
    return port.flatMap { SocketAddress(endpoint: registration.address, port: $0) }
  }
}
