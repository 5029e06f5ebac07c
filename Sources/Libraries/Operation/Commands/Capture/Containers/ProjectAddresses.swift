import AdminProtocol
import Capture
import Primitives

/// The virtual addresses of a Compose project's services. Non-TCP traffic to them has to be redirected to a container.
struct ProjectAddresses {
  /// Service addresses are stable, so only a new service is a reason to poll sooner.
  private static let intervals: ClosedRange<Duration> = .milliseconds(25)...Duration.seconds(30)

  private var addresses: [String: String] = [:]
  private var registered: Int = 0
  private var wanted: Set<String> = []
  private var interval: Duration = intervals.lowerBound
  private var nextLook: ContinuousClock.Instant = .now

  /// The time until the next poll. Datagrams to a newly allocated virtual address are lost until it is known here.
  var pause: Duration { wanted.isEmpty ? Self.intervals.upperBound : max(.zero, nextLook - .now) }

  /// See `FollowerSocket.Order.neighbours`.
  ///
  /// - Parameter registered: how many of the containers are registered. A service gets its address soon after its first registration.
  mutating func neighbours(among containers: [EngineContainer], registered: Int, _ plan: ContainerPlan) -> [String: [String]]? {
    guard plan.isOfProject else { return nil }
    let services = Dictionary(grouping: containers.filter { !ComposeProject.isOneOff($0) }, by: plan.service)
    let hasNewWorkload = exchange(&self.registered, with: registered) < registered
    if !wanted.isSuperset(of: services.keys) || (hasNewWorkload && !wanted.isSubset(of: addresses.keys)) {
      interval = Self.intervals.lowerBound
      nextLook = .now
    }
    wanted = Set(services.keys)
    if !wanted.isEmpty, .now >= nextLook { look(plan) }
    func rank(_ replica: EngineContainer) -> (Int, String) { (replica.condition == nil ? 0 : 1, replica.name) }
    let known = services.compactMap { name, replicas in
      let readyFirst = replicas.sorted { rank($0) < rank($1) }
      return addresses[name].map { ($0, readyFirst.flatMap(\.extras.addresses)) }
    }
    return Dictionary(known, uniquingKeysWith: +)
  }

  private mutating func look(_ plan: ContainerPlan) {
    if let all = try? plan.client.call(AdminAPI.services, timeout: .seconds(1)) {
      let own = all.filter { $0.namespace == plan.namespace }.compactMap { service in service.address.map { (service.name, $0) }
      }
      addresses = Dictionary(own) { first, _ in first }
    }
    interval = wanted.isSubset(of: addresses.keys) ? Self.intervals.upperBound : min(interval * 1.25, Self.intervals.upperBound)
    nextLook = .now + interval
  }
}
