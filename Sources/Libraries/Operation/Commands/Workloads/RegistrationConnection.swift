import AdminProtocol
import Cluster
import Glibc

/// The connection by which a process holds a workload's registration. Its owner opens it again when the node has restarted.
final class RegistrationConnection {
  /// A node with no record of its outbound ports waits four such intervals for workloads to re-register
  /// (`LocalWorkloads.Timing.homecoming`).
  private static let retryInterval: Duration = .milliseconds(250)

  /// A refusal rarely ends soon, and the node may log each.
  private static let intervalAfterRefusal: Duration = .seconds(1)

  let client: AdminClient
  var request: WorkloadRequest
  /// Whether the account is still to be chosen, which takes an answer of the node.
  var choosesAccount: Bool = true
  /// The latest `registered` event.
  private(set) var registration: WorkloadEventLine?
  private let network: ApplicationNetwork?
  private var stream: AdminStream<WorkloadEventLine>?
  private var nextAttempt = ContinuousClock.now

  init(client: AdminClient, request: WorkloadRequest, network: ApplicationNetwork?, user: HostUser?) {
    self.client = client
    self.network = network
    self.request = request
    self.request.network = network?.name
    self.request.user = user?.id
  }

  /// nil while it is closed.
  var descriptor: Int32? { stream?.descriptor }

  /// Whether the connection is closed and the next attempt is due.
  var isDue: Bool { stream == nil && ContinuousClock.now >= nextAttempt }

  /// Throws a `CommandFailure` while the node is away.
  func open() throws {
    nextAttempt = .now + Self.retryInterval
    if choosesAccount, request.serviceAccount == nil {
      let facts = try client.accountFacts(of: request.namespace, group: request.group)
      request.serviceAccount = try AccountChoice.account(of: request.service, in: request.namespace, given: facts)
      request.isAccountImplied = request.serviceAccount == nil ? nil : true
      choosesAccount = false
    }
    network?.expectNode()
    stream = try client.open(AdminAPI.register, request)
  }

  /// Ends the registration, and allows an immediate reconnect.
  func close() {
    stream = nil
    nextAttempt = .now
  }

  /// Ends the registration after an error, and delays the next attempt.
  func pause() {
    stream = nil
    nextAttempt = .now + Self.intervalAfterRefusal
  }

  /// The events that have arrived. Throws the node's refusal, unless the node is only starting or stopping.
  func events() throws -> [WorkloadEventLine] {
    guard let stream else { return [] }
    defer {
      if stream.hasEnded {
        self.stream = nil
        nextAttempt = .now + Self.retryInterval
      }
    }
    let events: [WorkloadEventLine]
    do { events = try stream.readAvailable() } catch let failure as AdminFailure where failure.code == .unavailable {
      return []
    }
    for event in events where event.event == "registered" {
      registration = event
      request.outboundPort = event.outboundPort
      request.outboundAddress = event.outboundAddress
    }
    if events.contains(where: { $0.event == "withdrawn" }) { request.isWithdrawn = true }
    request.firstOwners = events.compactMap(\.firstOwners).last ?? request.firstOwners
    return events
  }
}

extension WorkloadEventLine {
  /// The environment variables for a command that runs as the registered workload.
  func environment(workloadSocket: String, user: HostUser?) -> [String: String] {
    var environment = currentEnvironment()
    ProxyVariables.remove(from: &environment)
    if let path = resolvedPath(workloadSocket) { environment["SPIFFE_ENDPOINT_SOCKET"] = "unix://\(path)" }
    environment["MESH_NODE"] = node
    environment["MESH_WORKLOAD"] = workload
    if let user {
      environment["HOME"] = user.home
      environment["USER"] = user.name
      environment["LOGNAME"] = user.name
    }
    return environment
  }
}
