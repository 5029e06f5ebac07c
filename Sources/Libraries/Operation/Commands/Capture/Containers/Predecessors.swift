import Capture
import Glibc
import Networking
import Primitives

/// Keeps the registrations of stopped containers until their replacements have started or are no longer expected.
struct Predecessors {
  /// An `attach --pid` process whose container has exited.
  struct Lingering {
    let container: EngineContainer
    let network: NetworkNamespace?
    let child: ChildProcess
    let link: FollowerSocket?
    /// See `EngineEvent.stops`.
    let since: UInt64
    var told: FollowerSocket.Order?
  }

  /// The addresses of the engine's running containers, by container name.
  var addressesInUse: [String: [String]] = [:]
  private let plan: ContainerPlan
  private var replacements = Replacements()
  private var lingering: [Lingering] = []

  init(_ plan: ContainerPlan) { self.plan = plan }

  var children: [ChildProcess] { lingering.map(\.child) }

  /// Expects a replacement for a container that is stopping, and none for one that runs on.
  mutating func note(_ container: EngineContainer, isStopping: Bool) {
    if isStopping {
      note(container, hasEnded: false)
    } else if let process = container.process {
      replacements.cancel(process)
    }
  }

  mutating func note(_ container: EngineContainer, hasEnded: Bool) {
    guard !ComposeProject.isOneOff(container) else { return }
    replacements.note(container, of: plan.service(of: container), hasEnded: hasEnded, at: EventLoop.monotonicNow())
  }

  mutating func keep(_ one: Lingering) {
    note(one.container, hasEnded: true)
    lingering.append(one)
  }

  mutating func note(_ signals: [EngineEvent]) {
    for one in lingering where signals.contains(where: { $0.stops(one.container, knownSince: one.since) }) {
      note(one.container, hasEnded: false)
    }
  }

  func formerAddresses(for container: EngineContainer) -> [String]? {
    replacements.formerAddresses(of: plan.service(of: container), used: addressesInUse)
  }

  /// Stops any lingering `attach --pid` in this network, and returns whether there was none. A pod's network outlives its
  /// containers, and can have only one such process.
  func release(_ network: NetworkNamespace?) -> Bool {
    let holders = lingering.filter { $0.network == network }
    for one in holders { one.child.signal(SIGTERM) }
    return holders.isEmpty
  }

  /// Tells each lingering `attach --pid` whether it should still wait for a successor.
  ///
  /// - Parameters:
  ///   - successors: the containers that run and do not stop, or are about to start.
  ///   - registered: the names of the workloads that run. Each has taken the place of its predecessor of the same name.
  mutating func update(successors: [EngineContainer], registered: Set<String>) {
    replacements.expire(at: EventLoop.monotonicNow(), successors: Set(successors.map(plan.service)))
    lingering.removeAll { $0.child.poll() != nil }
    for (index, one) in lingering.enumerated() {
      var order = plan.order(for: one.container, wasHealthy: false, isStopping: true)
      order.formerAddresses = formerAddresses(for: one.container)
      order.awaitsSuccessor =
        one.container.process.map(replacements.has) == true && !registered.contains(plan.workloadName(of: one.container))
      guard one.told != order else { continue }
      lingering[index].told = order
      one.link?.send(order)
    }
  }
}
