import Capture
import Cluster
import FoundationEssentials
import Glibc
import Primitives

/// Keeps the `ContainerGuard` of an attachment in step with its containers and their restrictions, and stores those for a boot.
final class GuardKeeper {
  /// The interval at which a failure is retried, and a gate that another program has removed is restored.
  private static let checkInterval: Duration = .seconds(1)

  let stream: RestrictionStream = RestrictionStream()
  /// Whether every running container has its seal.
  private(set) var areSealed: Bool = true
  /// What could not be loaded or stored.
  private(set) var failures: [String] = []

  private let rules: ContainerGuard
  private let host: Nftables
  private let path: String
  private var known: ContainerRestrictions
  private var stored: ContainerRestrictions?
  private var seals: [NetworkNamespace: Restriction] = [:]
  private var gate: ContainerGuard.Gate?
  private var admitted: Set<UInt32> = []
  private var processes: Set<pid_t> = []
  /// The engine's latest list, and the host's interfaces from just before it.
  private var listing: (containers: [EngineContainer], interfaces: Set<UInt32>)?
  private var hasLiftedOthers: Bool = false
  private var nextCheck: ContinuousClock.Instant = .now

  /// Loads the gate, which at boot has to stand before the engine starts.
  init(_ plan: ContainerPlan) throws {
    let path: String = AttachedContainers(plan.selector).restrictionsPath
    let bytes: [UInt8]? = try? readFile(path, bytesMax: CommandLineLimits.answerBytesMax)
    let stored = bytes.flatMap { try? JSONDecoder().decode(ContainerRestrictions.self, from: Data($0)) }
    rules = ContainerGuard(plan.selector, exclusions: plan.exclusions)
    host = try Nftables()
    self.path = path
    self.stored = stored
    known = stored ?? (fileExists(path) ? .unknown : ContainerRestrictions())
    if case .project(let project) = plan.workloads { known.forget(project.except) }
    note([], plan)
    let first: ContainerGuard.Gate = wantedGate(plan)
    if first.ports.isEmpty { admitted = NetworkNamespace.ownInterfaces }
    if plan.failsClosed {
      try rules.load(first, by: host)
      gate = first
    } else if !first.ports.isEmpty, rules.hasGate(host) {
      // The previous follower's gate stays until the engine answers. A new one would block all containers until then.
      gate = first
    }
    review([], plan)
  }

  /// - Parameter running: the containers that run, or that the runtime holds before their start.
  func update(_ running: [EngineContainer], _ news: EngineWatch.News, _ plan: ContainerPlan) {
    let wasOpen: Bool = stream.descriptor != nil
    let answer: [Restriction]? = stream.receive()
    if let answer { known.take(answer, about: stream.subjects) }
    if let containers = news.containers { listing = (containers, news.interfaces) }
    var isDue: Bool = answer != nil || news.containers != nil || processes != Set(running.compactMap(\.process))
    // A container's own firewall may have removed its seal, which matters from the node's end on.
    if wasOpen, stream.descriptor == nil { isDue = true }
    if .now >= nextCheck {
      nextCheck = .now + Self.checkInterval
      if gate?.ports.isEmpty == false, !rules.hasGate(host) { gate = nil }
      if gate == nil || !failures.isEmpty { isDue = true }
    }
    if isDue { review(running, plan) }
    stream.ask(about: known.subjects, plan)
  }

  private func review(_ running: [EngineContainer], _ plan: ContainerPlan) {
    processes = Set(running.compactMap(\.process))
    note((listing?.containers ?? []).filter { $0.process == nil } + running, plan)
    failures = seal(running, plan)
    areSealed = failures.isEmpty
    if areSealed, let listing { admitted = listing.interfaces }
    let wanted: ContainerGuard.Gate = wantedGate(plan)
    do {
      if gate != wanted { try rules.load(wanted, by: host) }
      gate = wanted
    } catch { failures.append("the ports of a starting container cannot be closed: \(error)") }
    do { try store() } catch { failures.append("the ports to close at a boot cannot be stored: \(error)") }
  }

  private func restriction(of service: String, _ plan: ContainerPlan) -> Restriction {
    plan.failsClosed ? .everything : known.restriction(of: service)
  }

  private func wantedGate(_ plan: ContainerPlan) -> ContainerGuard.Gate {
    let ports: PortSet = known.portsInUse { restriction(of: $0, plan) }
    return ContainerGuard.Gate(ports: ports.subtracting(PortSet(plan.exclusions.inboundPorts)), admitting: admitted)
  }

  private func note(_ all: [EngineContainer], _ plan: ContainerPlan) {
    let containers: [EngineContainer] = all.filter { $0.networkMode != "host" && $0.network?.isOwn != true }
    var present: [String: Set<[String]>] = [ContainerRestrictions.anyService: [plan.argumentsOfAnyService]]
    for container in containers { present[plan.key(of: container), default: []].insert(plan.ownArguments(of: container)) }
    known.note(present)
    known.note(ports: PortSet(plan.declaredPorts), of: ContainerRestrictions.anyService)
    for container in containers {
      let service: String = plan.key(of: container)
      // Looking for listeners takes time, which the start of an unrestricted container should not have to wait for.
      let listening: Set<UInt16> = restriction(of: service, plan).ports.isEmpty ? [] : container.openPorts
      known.note(ports: PortSet(listening.union(container.ports)).intersection(plan.capturedPorts(of: container)), of: service)
    }
  }

  /// Loads the seals that have changed or are missing, and returns the failures.
  private func seal(_ running: [EngineContainer], _ plan: ContainerPlan) -> [String] {
    var wanted: [NetworkNamespace: (container: EngineContainer, restriction: Restriction)] = [:]
    for container in running {
      guard let network = container.network, !network.isOwn else { continue }
      var own: Restriction = restriction(of: plan.key(of: container), plan)
      // A port that is not captured would stay closed while the node runs.
      own.ports = own.ports.intersection(plan.capturedPorts(of: container))
      wanted[network] = (container, own.union(wanted[network]?.restriction ?? Restriction()))
    }
    for network in seals.keys where wanted[network] == nil { try? rules.loadSeal(Restriction(), in: network) }
    if listing != nil, !hasLiftedOthers {
      // An earlier `attach` may have selected other containers.
      rules.liftSeals(besides: Set(wanted.keys))
      hasLiftedOthers = true
    }
    let before: [NetworkNamespace: Restriction] = exchange(&seals, with: [:])
    var failures: [String] = []
    for (network, (container, restriction)) in wanted {
      let isLoaded: Bool = before[network] == restriction && (restriction == Restriction() || rules.hasSeal(in: network))
      do {
        if !isLoaded { try rules.loadSeal(restriction, in: network) }
        seals[network] = restriction
      } catch {
        let hasEnded: Bool = container.network == nil
        if !hasEnded { failures.append("the ports of \(container.name) cannot be closed for a stop of the node: \(error)") }
      }
    }
    return failures.sorted()
  }

  private func store() throws {
    guard stored != known else { return }
    try createDirectories(AttachedContainers.stateDirectory)
    try replaceFile(path, with: Array(try JSONEncoder().encode(known)), mode: 0o600)
    stored = known
  }
}
