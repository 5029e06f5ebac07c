import Cluster
import Consensus
import FeatureSupport
import Glibc
import Membership
import MeshActors
import MeshObjects
import Networking
import Primitives
import Problems
import Telemetry

/// Drives this node's `VIPElection`s: feeds them registry entries, interfaces and packets, and applies their decisions.
///
/// The controller runs on the control loop, so that removing a VIP and sending the registry entry that announces the removal
/// happen in the same turn. While there is no VIP, the controller has no timer and no socket.
package actor VIPController: NodeComponent {
  /// This node's state for one VIP.
  private final class Post {
    var entry: GatewayVIPs.Entry
    var election: VIPElection
    var situation = VIPElection.Situation(fitness: .unable(""), peers: [], hardware: [])
    var interface: HostInterface?
    /// The interface that the address was added to.
    var addedTo: UInt32?
    var refusal: (reason: String, until: Instant)?
    var hook: AddressHook?
    /// Why the cloud may not be routing the VIP to this host yet.
    var hookTrouble: String?
    var toldProblem: String = ""

    init(_ entry: GatewayVIPs.Entry, _ election: VIPElection) {
      self.entry = entry
      self.election = election
    }

    var portKey: LinkPort.Key? { interface.map { LinkPort.Key(interface: $0.index, isV6: entry.address.isV6) } }
  }

  private enum Mode { case waiting, running, leaving, reloading, closed }

  private let cluster: any ClusterAccess
  private let addresses: GatewayVIPs
  private let surroundings: Surroundings
  private nonisolated let loop: EventLoop
  package nonisolated var unownedExecutor: UnownedSerialExecutor { loop.asUnownedSerialExecutor() }

  private var mode: Mode = .waiting
  private var posts: [Post] = []
  private var ports: [LinkPort.Key: LinkPort] = [:]
  private var routes: RouteSocket?
  private var interfaces: [HostInterface] = []
  /// Why this host cannot hold any VIP.
  private var hostObstacle: String?
  /// Whether a missing Linux capability is what prevents this host from holding a VIP.
  private var lacksPrivileges: Bool = false
  private var reasonNotReady: String?
  private var workersAskedAt: Instant?
  /// From then on, the elections stop waiting for the registry to synchronise.
  private var informedAt: Instant = .distantFuture
  private var published: [VIPClaim] = []
  private var timer: TimerToken?
  /// The tasks that run while any gateway VIP exists.
  private var watchers: [Task<Void, Never>] = []

  package init(cluster: any ClusterAccess, addresses: GatewayVIPs, loop: EventLoop, in surroundings: Surroundings) {
    self.cluster = cluster
    self.addresses = addresses
    self.loop = loop
    self.surroundings = surroundings
  }

  // MARK: Life

  package nonisolated var startPhase: StartPhase { .accepting }

  package func start() async {
    guard mode == .waiting else { return }
    mode = .running
    informedAt = EventLoop.monotonicNow() + AddressLimits.informationWait
  }

  package func run() async {
    await Reconciler(wakeup: addresses.changes).run {
      takeEntries()
      return .never
    }
  }

  package func stop(_ phase: StopPhase) async {
    switch phase {
    case .leaving: leave()
    case .replacing: beginReload()
    case .drained: await close()
    case .replaced: endReload()
    case .draining, .closing: break
    }
  }

  package func problems() async -> [Problem] {
    let troubled = addresses.holdings(in: cluster.view).filter { $0.problem != nil }.map { holding in
      Problem(
        .movingAddress, holding.text, severity: holding.holder == nil && holding.standby.isEmpty ? .error : nil, scope: .cluster
      )
    }
    guard lacksPrivileges, !posts.isEmpty else { return troubled }
    return troubled + [
      Problem(.missingPrivileges, "this node lacks the privileges to hold a gateway VIP; see: mesh-node check")
    ]
  }

  package nonisolated func metrics() async -> [MetricFamily] {
    GatewayVIPMetrics.families(addresses.holdings(in: cluster.view), on: cluster.local.name)
  }

  /// Hands over the addresses that another node can take. The others are kept until `close`.
  private func leave() {
    guard mode == .running else { return }
    mode = .leaving
    assess()
  }

  /// Extends the VIPs' lifetimes to cover the handover to the next process, and renews them until `endReload`.
  private func beginReload() {
    guard mode == .running else { return }
    for post in posts { act(on: post) { election, now, effects in election.beginReload(at: now, into: &effects) } }
    publish()
    mode = .reloading
  }

  /// Leaves the addresses to the next process.
  private func endReload() {
    for post in posts { post.hook?.assumeIsolated { $0.cancel() } }
    shutDown()
  }

  /// Removes the remaining VIPs, and returns once the hook has been notified.
  private func close() async {
    for post in posts { act(on: post) { election, _, effects in election.giveUp(because: "the node stops", into: &effects) } }
    publish()
    let hooks = posts.compactMap(\.hook)
    shutDown()
    let deadline = ContinuousClock.now + AddressLimits.hookWaitAtStop
    for hook in hooks {
      while await !hook.isIdle, ContinuousClock.now < deadline { try? await Task.sleep(for: .milliseconds(20)) }
    }
  }

  private func shutDown() {
    mode = .closed
    posts = []
    releaseResources()
  }

  /// Releases the tasks, sockets and timer, which are needed only while there is a VIP.
  private func releaseResources() {
    for task in exchange(&watchers, with: []) { task.cancel() }
    for port in exchange(&ports, with: [:]).values { port.close() }
    if let timer = timer.take() { loop.cancel(timer) }
    routes = nil
    interfaces = []
  }

  // MARK: Inputs

  /// Keeps one `Post` for each VIP that a gateway on this node serves, and gives up the other VIPs.
  private func takeEntries() {
    guard mode == .running else { return }
    var unmatchedPosts = Dictionary(posts.map { ($0.entry.address, $0) }) { first, _ in first }
    var hasNew = false
    posts = []
    for entry in addresses.entries where entry.openPorts > 0 || entry.portFailure != nil {
      if let post = unmatchedPosts.removeValue(forKey: entry.address) {
        post.entry = entry
        posts.append(post)
        continue
      }
      hasNew = true
      let asksLink = surroundings.hook == nil
      let election = VIPElection(address: entry.address.bytes, local: cluster.local.name, asksLink: asksLink, at: loop.now)
      posts.append(Post(entry, election))
    }
    for post in unmatchedPosts.values {
      act(on: post) { election, _, effects in election.giveUp(because: "no gateway here serves it any more", into: &effects) }
    }
    guard !posts.isEmpty else {
      publish()
      return releaseResources()
    }
    if hasNew { surveyHost() }
    if watchers.isEmpty {
      watchers = [
        Task { for await _ in cluster.changes(of: [.members, .registry, .trust]) { assess() } },
        Task { await watchHost() }, Task { await watchNode() },
      ]
    }
    assess()
  }

  private func watchHost() async {
    while (try? await Task.sleep(for: AddressLimits.surveyInterval)) != nil, !posts.isEmpty {
      surveyHost()
      assess()
      askWorkers()
    }
  }

  /// Checks that the proxy threads respond. `workersAskedAt` stays set until they have.
  private func askWorkers() {
    guard workersAskedAt == nil else { return }
    workersAskedAt = EventLoop.monotonicNow()
    surroundings.askWorkers { self.loop.post { self.assumeIsolated { $0.workersAskedAt = nil } } }
  }

  /// Separate from `watchHost`, which must not wait for other actors.
  private func watchNode() async {
    repeat {
      reasonNotReady = await surroundings.reasonNotReady()
    } while (try? await Task.sleep(for: AddressLimits.surveyInterval)) != nil
  }

  private func surveyHost() {
    do throws(SystemError) {
      if routes == nil {
        routes = try RouteSocket()
        lacksPrivileges = routes?.mayChangeAddresses != true
        hostObstacle = lacksPrivileges ? "the node lacks CAP_NET_ADMIN; see: mesh-node check" : nil
      }
      interfaces = try routes?.interfaces() ?? []
    } catch {
      // If the netlink dump fails, keep the last known interfaces.
      if routes == nil { hostObstacle = "\(error)" }
    }
  }

  /// Passes the current inputs to each VIP election.
  private func assess() {
    guard !posts.isEmpty else { return }
    // Skip this during a reload, when the cluster view is frozen and the node counts as stopping.
    if mode != .reloading {
      let view = cluster.view
      let registryEntries = VIPEntries(view)
      if view.quorum.isReachable { addresses.drainsWithoutQuorum = false }
      for post in posts {
        let fitness = fitness(of: post, view, registryEntries)
        let peers = registryEntries.peers(for: post.entry).filter { $0.name != cluster.local.name }
        post.situation = VIPElection.Situation(fitness: fitness, peers: peers, hardware: post.interface?.hardware ?? [])
        post.situation.isInherited = inheritedInterface(of: post) != nil
        post.situation.isInformed = view.registry.hasSynchronised || loop.now >= informedAt
      }
      let used = Set(posts.compactMap(\.portKey))
      for key in ports.keys where !used.contains(key) { ports.removeValue(forKey: key)?.close() }
    }
    step()
  }

  /// The interface that already has the VIP as a temporary address, as the previous process leaves it after a reload.
  private func inheritedInterface(of post: Post) -> UInt32? {
    let bytes = post.entry.address.bytes
    return interfaces.first { $0.addresses.contains { $0.isTransient && $0.block.address == bytes } }?.index
  }

  /// Decides whether this node can hold the VIP. It also chooses the interface and opens a socket on it.
  private func fitness(of post: Post, _ view: ClusterView, _ registryEntries: VIPEntries) -> VIPElection.Fitness {
    let local = cluster.local
    let entry = post.entry
    let now = EventLoop.monotonicNow()
    if mode == .leaving { return .leaving }
    post.interface = nil
    if let hostObstacle { return .unable(hostObstacle) }
    guard let names = entry.definition.interfaces(onNode: local.name, at: local.locality) else {
      return .unable("no L2Advertisement of its pool selects this node")
    }
    guard registryEntries.admits(local.name, to: entry.definition) else {
      return .unable("this worker node runs no granted gateway in the Gateway's namespace or in istio-system")
    }
    if let member = view.members.first(where: { $0.hosts.all.contains(entry.definition.address) }) {
      return .unable("it is the address of node \(member.name)")
    }
    do throws(InterfaceChoice.Obstacle) {
      let nodeAddress = surroundings.hook == nil ? nil : IPAddress(local.listenHost)
      post.interface = try InterfaceChoice.interface(for: entry.address, named: names, among: interfaces, orThatOf: nodeAddress)
    } catch { return .unable(error.reason) }
    if let obstacle = openPort(for: post) { return .unable(obstacle) }
    if let refusal = post.refusal, now < refusal.until { return .unable(refusal.reason) }
    if let asked = workersAskedAt, now - asked > AddressLimits.workerSilence {
      return .unable("its proxy threads do not respond")
    }
    if let failure = entry.portFailure { return entry.openPorts == 0 ? .unable(failure) : .reserve(failure) }
    if view.isCutOff, addresses.lacksEndpoints(at: entry.address) {
      return .stranded("the node is cut off from its peers, and reaches no endpoint of its Gateways")
    }
    if view.control.desiredState(of: local.name) != .active || addresses.drainsWithoutQuorum {
      return .reserve("the node drains")
    }
    return reasonNotReady.map { .reserve($0) } ?? .ready
  }

  /// Returns the reason if the port cannot be opened.
  private func openPort(for post: Post) -> String? {
    guard surroundings.hook == nil, let key = post.portKey, ports[key] == nil else { return nil }
    do throws(SystemError) {
      ports[key] = try LinkPort(key, loop: loop) { [weak self] in self?.assumeIsolated { $0.portBecameReadable() } }
      return nil
    } catch {
      lacksPrivileges = error.code == EPERM || error.code == EAFNOSUPPORT
      return lacksPrivileges ? "the node lacks CAP_NET_RAW or AF_PACKET; see: mesh-node check" : "\(error)"
    }
  }

  private func portBecameReadable() {
    let (hasHeardOfVIP, isDrained) = readPorts()
    if hasHeardOfVIP || !isDrained { step() }
  }

  /// Passes the received packets about VIPs to their elections. `isDrained` is false if a socket has more to read.
  private func readPorts() -> (hasHeardOfVIP: Bool, isDrained: Bool) {
    var hasHeardOfVIP = false
    var isDrained = true
    for (key, port) in ports {
      let received = port.receive()
      isDrained = isDrained && received.isDrained
      for (packet, sender) in received.packets {
        // A second interface of this host on the same link answers for all of the host's addresses.
        guard let address = IPAddress(bytes: packet.address),
          let post = posts.first(where: { $0.entry.address == address && $0.portKey == key }),
          !interfaces.contains(where: { $0.hardware == sender })
        else { continue }
        hasHeardOfVIP = true
        act(on: post) { election, now, effects in election.heard(packet.kind, from: sender, at: now, into: &effects) }
      }
    }
    return (hasHeardOfVIP, isDrained)
  }

  /// Updates each election, publishes the claims, and sets the timer for the next deadline.
  private func step() {
    // Read the sockets first, so that an unread reply does not count as an unanswered probe.
    let isDrained = readPorts().isDrained
    for post in posts {
      let situation = post.situation
      act(on: post) { election, now, effects in election.update(situation, at: now, into: &effects) }
    }
    publish()
    if let timer = timer.take() { loop.cancel(timer) }
    guard let next = posts.map(\.election.nextDeadline).min() else { return }
    timer = loop.schedule(after: isDrained ? max(.zero, next - loop.now) : .milliseconds(1)) { [weak self] in
      self?.assumeIsolated { controller in
        controller.timer = nil
        controller.step()
      }
    }
  }

  // MARK: Effects

  /// Lets the election decide, and carries out its effects. If one fails, this node cannot hold the VIP for a while.
  private func act(on post: Post, _ decide: (inout VIPElection, Instant, inout [VIPElection.Effect]) -> Void) {
    var effects: [VIPElection.Effect] = []
    decide(&post.election, EventLoop.monotonicNow(), &effects)
    do throws(SystemError) {
      for effect in effects { try perform(effect, for: post) }
    } catch {
      post.refusal = ("\(error)", EventLoop.monotonicNow() + AddressLimits.pauseAfterFailure)
      post.situation.fitness = .unable("\(error)")
      let situation = post.situation
      guard mode != .reloading else { return }
      // The recursion ends, because an election that is unable to hold the VIP neither adds it nor probes.
      act(on: post) { election, now, effects in election.update(situation, at: now, into: &effects) }
    }
  }

  private func perform(_ effect: VIPElection.Effect, for post: Post) throws(SystemError) {
    let address = post.entry.address
    switch effect {
    case .add(let life):
      guard let index = post.interface?.index, post.interface?.keeps(address) != true else { return }
      if let other = post.addedTo, other != index { try? routes?.remove(address, from: other) }
      post.addedTo = index
      try routes?.add(address, to: index, life: life)
    case .remove:
      // The VIP may already have expired, or disappeared with its interface.
      let held: UInt32? = if let added = post.addedTo.take() { added } else { inheritedInterface(of: post) }
      guard let index = held else { return }
      if surroundings.hook == nil || post.interface?.keeps(address) != true { try? routes?.remove(address, from: index) }
    case .send(let kind):
      guard let key = post.portKey, let hardware = post.interface?.hardware else { return }
      do throws(SystemError) { try ports[key]?.send(NeighbourPacket(kind, of: address.bytes), from: hardware) } catch {
        // A probe that was never sent must not count as unanswered. A holder's packets are repeated.
        if !post.election.holds, kind == .probe { throw error }
      }
    case .acquired(let claim, let reason):
      surroundings.tell(.good("this node holds \(address) on \(post.interface?.name ?? "?") with claim \(claim): \(reason)"))
      surroundings.acquired("\(address)", claim, reason)
      callHook(.acquire, claim, for: post)
    case .released(let claim, let reason):
      surroundings.tell(.good("this node has given up \(address): \(reason)"))
      callHook(.release, claim, for: post)
    }
  }

  private func callHook(_ verb: AddressHook.Verb, _ claim: UInt64, for post: Post) {
    guard let program = surroundings.hook else { return }
    let address = post.entry.address
    let hook =
      post.hook
      ?? AddressHook(program: program, address: address, loop: loop) { [weak self] claim, failure in
        await self?.hookSettled(address, claim, failure)
      }
    post.hook = hook
    post.hookTrouble = verb == .acquire ? Self.hookRuns : nil
    hook.assumeIsolated { $0.call(verb, claim: claim) }
  }

  private static let hookRuns: String = "the hook's acquire has not ended yet"

  private func hookSettled(_ address: IPAddress, _ claim: UInt64, _ failure: String?) {
    guard let post = posts.first(where: { $0.entry.address == address }), post.election.holds,
      post.election.vipClaim.claim == claim
    else {
      if let failure { surroundings.tell(.bad("the gateway VIP \(address): \(failure)")) }
      return
    }
    post.hookTrouble = failure
    publish()
  }

  private func publish() {
    guard mode == .running || mode == .leaving else { return }
    let vipClaims = posts.map { post -> VIPClaim in
      var vipClaim = post.election.vipClaim
      if vipClaim.holds, let trouble = post.hookTrouble { vipClaim.report(trouble) }
      let hasChanged: Bool = post.toldProblem != vipClaim.problem
      post.toldProblem = vipClaim.problem
      let isFault: Bool = !vipClaim.problem.isEmpty && vipClaim.problem != Self.hookRuns
      if hasChanged, isFault, post.situation.fitness != .leaving {
        surroundings.tell(.bad("the gateway VIP \(post.entry.address): \(vipClaim.problem)"))
      }
      return vipClaim
    }
    guard vipClaims != published else { return }
    // If publishing the claims fails, the next step retries.
    if surroundings.publish(vipClaims) { published = vipClaims }
  }
}
