import AdminProtocol
import Capture
import FoundationEssentials
import Glibc
import Networking
import Primitives
import Problems

/// Keeps one `mesh-node attach --pid` running for each selected container, and tells it what the engine knows.
final class ContainerFollower {
  /// What is known of one container, and of the `attach --pid` child that captures it.
  private struct Followed {
    var container: EngineContainer
    /// When the container was first seen, in milliseconds since 1970.
    var since = UInt64(max(0, Date().timeIntervalSince1970) * 1000)
    /// Whether the container started while being watched, but without the OCI runtime pausing it for capture.
    var isUnheld: Bool = false
    var lastCaptured: ContinuousClock.Instant = .now
    var wasHealthy: Bool = false
    /// Recorded when its `attach --pid` child starts, so it is still known after the container stops.
    var network: NetworkNamespace?
    var unpublishedPorts: [ClosedRange<UInt16>]?
    var child: ChildProcess?
    var nextAttempt: ContinuousClock.Instant = .now
    var link: FollowerSocket?
    var lastOrder: FollowerSocket.Order?
    var report = FollowerSocket.Report()
    var stoppingUntil: ContinuousClock.Instant?
    /// The connection of the waiting OCI runtime, which starts or signals the container once this is closed.
    var waiting: FollowerSocket?

    var isStopping: Bool { stoppingUntil.map { .now < $0 } ?? false }
  }

  private static let tick: Duration = .seconds(1)
  /// A container that outlives its stop signal by this much has ignored it. Databases take minutes to stop.
  private static let stopTimeout: Duration = .seconds(300)
  /// A crashed node restarts within this time, and connections wait for it.
  private static let nodeGracePeriod: Duration = .seconds(10)
  /// Capturing a container takes less than this, even on a busy host.
  private static let captureGracePeriod: Duration = .seconds(10)

  private var plan: ContainerPlan
  private let keeper: GuardKeeper
  private let watch: EngineWatch
  private let path: String = "\(FollowerSocket.directory)/\(getpid()).sock"
  /// The watched containers, keyed by the PID of each.
  private var followed: [pid_t: Followed] = [:]
  /// Connections of the runtime that have not named their container yet.
  private var newRuntimes: [FollowerSocket] = []
  private var nodeLastSeen: ContinuousClock.Instant = .now
  private var reported: [String] = []
  private var hasListed: Bool = false
  private let exposure = LabelExposure()
  private var nextReport: ContinuousClock.Instant = .now
  /// The listed containers, including stopped ones.
  private var listed: [EngineContainer] = []
  private var predecessors: Predecessors
  private var addresses = ProjectAddresses()
  private var neighbours: [String: [String]]?

  init(_ plan: ContainerPlan) throws {
    self.plan = plan
    keeper = try GuardKeeper(plan)
    watch = try EngineWatch(plan)
    predecessors = Predecessors(plan)
  }

  func run() throws -> ExitStatus {
    let listener = try FollowerSocket(listeningAt: path)
    defer { unlink(path) }
    watch.start()
    // Notify systemd now, since at boot containers start only once this unit is ready.
    ServiceManager.notify("READY=1")
    while !Signals.pending().contains(where: [SIGTERM, SIGINT, SIGHUP].contains) {
      plan.node.retryAfterFailure()
      reapChildren()
      let update = watch.takeNews()
      take(update)
      while let (connection, process) = listener.accept() { admit(connection, of: process) }
      readRuntimes()
      readReports()
      keeper.update(followed.values.map(\.container), update, plan)
      releaseWithoutNode()
      let reasons = [plan.node.failure, update.problem].compactMap(\.self) + followed.keys.sorted().compactMap(reconcile)
      updatePredecessors()
      let unexposed = exposure.reconcile(followed.values.filter(\.report.isRegistered).map(\.container), plan)
      let problems: [Problem] = unexposed + keeper.failures.map { Problem(.attachedContainer, $0) }
      log(reasons + problems.map(\.text))
      if .now >= nextReport { tellNode(besides: problems) }
      let sockets = newRuntimes + followed.values.flatMap { [$0.link, $0.waiting] }.compactMap(\.self)
      let descriptors: [Int32] = [listener.descriptor, watch.descriptor, keeper.stream.descriptor].compactMap(\.self)
      Signals.wait(on: descriptors + sockets.map(\.descriptor), timeout: min(Self.tick, addresses.pause, keeper.stream.pause))
    }
    // A policy may have arrived together with the signal.
    keeper.update(followed.values.map(\.container), EngineWatch.News(), plan)
    tellNode([])
    var children = followed.values.compactMap(\.child) + predecessors.children
    for child in children { child.signal(SIGTERM) }
    while !children.isEmpty {
      Signals.wait(on: [], timeout: Self.tick)
      _ = Signals.pending()
      children.removeAll { $0.poll() != nil }
    }
    return .done
  }

  private func reapChildren() {
    for (process, old) in followed where old.child?.poll() != nil {
      followed[process] = Followed(
        container: old.container, since: old.since, isUnheld: old.isUnheld, lastCaptured: old.lastCaptured,
        wasHealthy: old.wasHealthy, nextAttempt: .now + Self.tick)
    }
  }

  /// Follows the engine's new containers, notes stop signals, and forgets the containers that have ended and have no child.
  private func take(_ update: EngineWatch.News) {
    for container in update.containers ?? [] {
      guard let process = container.process else { continue }
      var entry = followed[process] ?? Followed(container: container, isUnheld: hasListed)
      // Restart the child, so that the container registers again under its new names.
      if entry.container.hasOtherRivals(than: container) { entry.child?.signal(SIGTERM) }
      if entry.container.hasOtherBindings(than: container) { entry.unpublishedPorts = plan.unpublishedPorts(of: container) }
      entry.container = container
      if container.condition == nil { entry.wasHealthy = true }
      followed[process] = entry
    }
    if let containers = update.containers {
      hasListed = true
      listed = containers
      predecessors.addressesInUse = update.addressesInUse
    }
    predecessors.note(update.signals)
    for (process, entry) in followed {
      if update.signals.contains(where: { $0.stops(entry.container, knownSince: entry.since) }) {
        followed[process]?.stoppingUntil = .now + Self.stopTimeout
      }
      // The PID of an exited process may soon be reused.
      let isListed = update.containers?.contains { $0.process == process } ?? true
      let hasEnded = entry.container.network == nil || (!isListed && entry.waiting == nil)
      guard entry.child == nil, hasEnded else { continue }
      predecessors.note(entry.container, hasEnded: true)
      followed[process] = nil
    }
  }

  /// A connection comes either from one of the `attach --pid` children, or from an OCI runtime.
  private func admit(_ connection: FollowerSocket, of process: pid_t) {
    guard let key = followed.first(where: { $0.value.child?.pid == process })?.key else {
      return newRuntimes.append(connection)
    }
    followed[key]?.link = connection
  }

  /// Reads each new runtime's one message. The runtime goes on when its connection closes, so it waits only if it is stored in
  /// `Followed.waiting`.
  private func readRuntimes() {
    newRuntimes = newRuntimes.filter { runtime in
      switch runtime.receive(FollowerSocket.Step.self) {
      case nil: return !runtime.hasEnded
      case .start(let process, let directory):
        if let container = ContainerEngine.container(starting: process, in: directory) {
          hold(container, runtime, inPodman: false)
        }
      case .startInPodman(let container): hold(container, runtime, inPodman: true)
      case .signal(let process, let number):
        guard let entry = followed[process], entry.link != nil, entry.container.isStopped(by: number) else { break }
        followed[process]?.stoppingUntil = .now + Self.stopTimeout
        followed[process]?.waiting = runtime
      }
      return false
    }
  }

  private func hold(_ container: EngineContainer, _ runtime: FollowerSocket, inPodman: Bool) {
    guard let process = container.process, plan.engine.isPodman == inPodman, plan.selects(container) else { return }
    followed[process, default: Followed(container: container.among(listed))].waiting = runtime
    followed[process]?.isUnheld = false
  }

  /// Reads the children's reports. The child of a container that has ended is handed over to `predecessors`.
  private func readReports() {
    for (process, entry) in followed {
      guard let report = entry.link?.receive(FollowerSocket.Report.self) else { continue }
      followed[process]?.report = report
      guard report.hasEnded == true, let child = entry.child else { continue }
      predecessors.note(entry.container, isStopping: entry.isStopping)
      predecessors.keep(
        .init(container: entry.container, network: entry.network, child: child, link: entry.link, since: entry.since))
      followed[process] = nil
    }
    for entry in followed.values { predecessors.note(entry.container, isStopping: entry.isStopping) }
    let serving = followed.values.filter { $0.child != nil && !$0.isStopping }
    neighbours = addresses.neighbours(
      among: serving.map(\.container), registered: serving.count(where: \.report.isRegistered), plan)
  }

  private func updatePredecessors() {
    let running = followed.values.filter { !$0.isStopping }
    predecessors.update(
      successors: running.map(\.container) + listed.filter(\.extras.isPending),
      registered: Set(running.filter(\.report.isRegistered).map { plan.workloadName(of: $0.container) }))
  }

  /// As for a unit, traffic bypasses the mesh while the node is stopped, as far as the seals let it.
  private func releaseWithoutNode() {
    let waiting = followed.values.filter { !$0.report.isRegistered }.compactMap(\.child)
    let failsOpen: Bool = !plan.failsClosed && keeper.areSealed
    guard failsOpen, !waiting.isEmpty, !plan.client.isListening else {
      // The grace period runs only while a child waits for a node that is down.
      nodeLastSeen = .now
      return
    }
    if .now >= nodeLastSeen + Self.nodeGracePeriod { for child in waiting { child.signal(SIGTERM) } }
  }

  /// Updates a container's `attach --pid` child, or starts it. Returns the reason if the container stays outside the mesh.
  private func reconcile(_ process: pid_t) -> String? {
    guard var entry = followed[process] else { return nil }
    defer { followed[process] = entry }
    // Reading only serves to notice that the runtime has closed its connection.
    _ = entry.waiting?.receive(FollowerSocket.Step.self)
    if entry.link?.hasEnded == true { entry.link = nil }
    let isStopping = entry.isStopping
    if entry.report.isRegistered || isStopping { entry.lastCaptured = .now }
    let runtimeMayProceed: Bool = isStopping ? entry.report.isWithdrawn : entry.report.isRegistered
    if runtimeMayProceed || entry.waiting?.hasEnded == true { entry.waiting = nil }
    var order = plan.order(for: entry.container, wasHealthy: entry.wasHealthy, isStopping: isStopping)
    order.formerAddresses = predecessors.formerAddresses(for: entry.container)
    order.neighbours = neighbours
    order.unpublishedPorts = entry.unpublishedPorts
    if let link = entry.link, entry.lastOrder != order {
      entry.lastOrder = order
      link.send(order)
    }
    guard entry.child == nil, .now >= entry.nextAttempt else { return nil }
    if isCapturedWithAnother(entry.container) {
      entry.waiting = nil
      entry.lastCaptured = .now
      return nil
    }
    if let obstacle = plan.obstacle(entry.container) {
      entry.waiting = nil
      return obstacle
    }
    // Unless fail-closed, do not capture while the node is down: the container's connections would hang.
    guard plan.node.failure == nil else { return nil }
    guard plan.failsClosed || plan.client.isListening else {
      return "\(entry.container.name) waits for node \(plan.client.node)"
    }
    entry.network = entry.container.network
    guard entry.network != nil else { return nil }
    let isNetworkFree: Bool = predecessors.release(entry.network)
    guard isNetworkFree else { return nil }
    entry.unpublishedPorts = plan.unpublishedPorts(of: entry.container)
    do { entry.child = try start(process, entry.container) } catch { return "\(error)" }
    return nil
  }

  /// Whether the container has joined the network of another one that owns that network, or is captured already.
  private func isCapturedWithAnother(_ container: EngineContainer) -> Bool {
    guard container.isGuestInNetwork, let network = container.network else { return false }
    return followed.values.contains {
      $0.container.process != container.process && ($0.child != nil || !$0.container.isGuestInNetwork)
        && $0.container.network == network
    }
  }

  private func start(_ process: pid_t, _ container: EngineContainer) throws -> ChildProcess {
    var environment = currentEnvironment()
    environment["NOTIFY_SOCKET"] = nil
    environment[FollowerSocket.variable] = path
    return try ChildProcess(
      [ProgramArguments.all[0], "attach", "--pid=\(process)"] + plan.arguments(for: container), environment: environment,
      diesWithParent: true)
  }

  private func tellNode(besides others: [Problem]) {
    let words = ContainerProblems(plan: plan)
    let all = followed.values.sorted { $0.container.name < $1.container.name }
    let uncaptured = all.filter { .now > $0.lastCaptured + Self.captureGracePeriod }.map { words.uncaptured($0.container) }
    let blocked = all.filter { $0.report.isBlocked == true }.map { words.blocked($0.container) }
    let late = words.late(all.map(\.container)) { $0.process.flatMap { followed[$0]?.isUnheld } == true }
    tellNode(uncaptured + blocked + others + [late].compactMap(\.self))
  }

  private func tellNode(_ problems: [Problem]) {
    nextReport = .now + AttachmentReport.interval
    let report = AttachmentReport(unit: AttachedContainers(plan.selector).unit, problems: problems)
    _ = try? plan.client.call(AdminAPI.reportAttachment, report, timeout: Self.tick)
  }

  private func log(_ problems: [String]) {
    for problem in problems where !reported.contains(problem) { Terminal.errorLine(Terminal.clean(problem)) }
    reported = problems
  }
}
