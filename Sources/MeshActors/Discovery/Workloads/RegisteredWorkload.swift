import Membership
import Networking
import Primitives
import SnapshotModel

/// What `LocalWorkloads` keeps of one registration.
struct RegisteredWorkload {
  var registration: WorkloadRegistration
  /// Distinguishes registrations with the same key, so that the late end of an older one changes nothing.
  var token: UInt64
  var outboundPort: UInt16
  var health: WorkloadHealth
  var createdAt: UInt64
  var sink: LocalWorkloads.EventSink
  let owners: ApplicationOwners
  /// The stranger that the last health check found.
  var stranger: Stranger?
  var watch: Task<Void, Never>?
  var failedCheck: FailedCheck?
  /// The checks among `registration.serviceChecks` that pass.
  var passing: Set<ServiceCheck> = []
  var serviceErrors: [ServiceCheck: String] = [:]
  /// Whether `registration.notReady` is the only reason that the workload is unhealthy.
  var isLastResort: Bool = false

  /// A stopped container's entry keeps the service's name alive, and its callers waiting, until its successor registers.
  var awaitsSuccessor: Bool { health == .leaving && registration.isInReplacement }

  /// The labels of the registry entry. If there are too many, the labels of the highest published ports are dropped, so that no
  /// container is refused for its ports.
  var labels: [WorkloadRegistryEntry.Label] {
    let all =
      registration.labels + registration.serviceChecks.map { $0.label(isPassing: passing.contains($0)) }
      + registration.labelsOfNode(isLastResort: isLastResort)
    let published = PublishedPorts.all(in: Dictionary(all.map { ($0.key, $0.value) }) { $1 }).map(\.host).sorted()
    let surplus = Set(published.suffix(max(0, all.count - RegistryLimits.labelsMax)).map(PublishedPorts.label))
    return all.filter { !surplus.contains($0.key) }
  }

  /// Whether the registration ending now would mean that the workload has crashed.
  var endsByCrash: Bool { registration.announcesEnd && health != .leaving && watch != nil }

  func registryEntry(in locality: String) -> WorkloadRegistryEntry {
    WorkloadRegistryEntry(
      name: registration.name, namespace: registration.namespace, service: registration.service,
      serviceAccount: registration.serviceAccount, labels: labels, address: registration.address, ports: registration.ports,
      locality: registration.locality ?? locality, weight: registration.weight, health: health,
      isGateway: registration.isGateway, createdAtMilliseconds: createdAt)
  }

  var checkedAddress: SocketAddress? {
    let port = registration.healthCheck.port ?? registration.port?.port
    return port.flatMap { SocketAddress(endpoint: registration.address, port: $0) }
  }
}
