import AdminProtocol
import Capture
import FoundationEssentials
import Glibc
import Networking
import Primitives
import Problems

/// Keeps one `mesh-node attach --pid` running for each selected container, and tells it what the engine knows.
final class ContainerFollower {
  private struct Followed {
    var container: EngineContainer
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
    var told: FollowerSocket.Order?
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

  private let plan: ContainerPlan
  private let watch: EngineWatch
  private let path: String = "\(FollowerSocket.directory)/\(getpid()).sock"
  /// The watched containers, keyed by the PID of each.
  private var followed: [pid_t: Followed] = [:]
  /// Connections of the runtime that have not named their container yet.
  private var unread: [FollowerSocket] = []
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
      reapChildren()
      let news = watch.takeNews()
      take(news)
      while let (connection, process) = listener.accept() { admit(connection, of: process) }
      readRuntimes()
      readReports()
      releaseWithoutNode()
      let reasons = [news.problem].compactMap(\.self) + followed.keys.sorted().compactMap(reconcile)
      updatePredecessors()
      let unexposed = exposure.reconcile(followed.values.filter(\.report.isRegistered).map(\.container), plan)
      log(reasons + unexposed.map(\.text))
      if .now >= nextReport { tellNode(besides: unexposed) }
      let sockets = unread + followed.values.flatMap { [$0.link, $0.waiting] }.compactMap(\.self)
      Signals.wait(
        on: [listener.descriptor, watch.descriptor] + sockets.map(\.descriptor), timeout: min(Self.tick, addresses.pause))
    }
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

  private func take(_ news: EngineWatch.News) {
    for container in news.containers ?? [] {
      guard let process = container.process else { continue }
      var one = followed[process] ?? Followed(container: container, isUnheld: hasListed)
      // Restart the child, so that the container registers again under its new names.
      if one.container.hasOtherRivals(than: container) { one.child?.signal(SIGTERM) }
      if one.container.hasOtherBindings(than: container) { one.unpublishedPorts = plan.unpublishedPorts(of: container) }
      one.container = container
      if container.condition == nil { one.wasHealthy = true }
      followed[process] = one
    }
    if let containers = news.containers {
      hasListed = true
      listed = containers
      predecessors.addressesInUse = news.addressesInUse
    }
    predecessors.note(news.signals)
    for (process, one) in followed {
      if news.signals.contains(where: { $0.stops(one.container, knownSince: one.since) }) {
        followed[process]?.stoppingUntil = .now + Self.stopTimeout
      }
      // The PID of an exited process may soon be reused.
      let isListed = news.containers?.contains { $0.process == process } ?? true
      let hasEnded = one.container.network == nil || (!isListed && one.waiting == nil)
      guard one.child == nil, hasEnded else { continue }
      predecessors.note(one.container, hasEnded: true)
      followed[process] = nil
    }
  }

  private func admit(_ connection: FollowerSocket, of process: pid_t) {
    guard let key = followed.first(where: { $0.value.child?.pid == process })?.key else { return unread.append(connection) }
    followed[key]?.link = connection
  }

  private func readRuntimes() {
    unread = unread.filter { runtime in
      switch runtime.receive(FollowerSocket.Step.self) {
      case nil: return !runtime.hasEnded
      case .start(let process, let directory):
        if let container = ContainerEngine.container(starting: process, in: directory) {
          hold(container, runtime, inPodman: false)
        }
      case .startInPodman(let container): hold(container, runtime, inPodman: true)
      case .signal(let process, let number):
        guard let one = followed[process], one.link != nil, one.container.isStopped(by: number) else { break }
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

  private func readReports() {
    for (process, one) in followed {
      guard let report = one.link?.receive(FollowerSocket.Report.self) else { continue }
      followed[process]?.report = report
      guard report.hasEnded == true, let child = one.child else { continue }
      predecessors.note(one.container, isStopping: one.isStopping)
      predecessors.keep(.init(container: one.container, network: one.network, child: child, link: one.link, since: one.since))
      followed[process] = nil
    }
    for one in followed.values { predecessors.note(one.container, isStopping: one.isStopping) }
    let serving = followed.values.filter { $0.child != nil && !$0.isStopping }
    neighbours = addresses.neighbours(
      among: serving.map(\.container), registered: serving.count(where: \.report.isRegistered), plan)
  }

  private func updatePredecessors() {
    let staying = followed.values.filter { !$0.isStopping }
    predecessors.update(
      successors: staying.map(\.container) + listed.filter(\.extras.isPending),
      registered: Set(staying.filter(\.report.isRegistered).map { plan.workloadName(of: $0.container) }))
  }

  /// As for a unit, traffic bypasses the mesh while the node is stopped, unless `--fail-closed` forbids that.
  private func releaseWithoutNode() {
    let waiting = followed.values.filter { !$0.report.isRegistered }.compactMap(\.child)
    guard plan.guardRules == nil, !waiting.isEmpty, !plan.client.isListening else { return nodeLastSeen = .now }
    if .now >= nodeLastSeen + Self.nodeGracePeriod { for child in waiting { child.signal(SIGTERM) } }
  }

  /// Updates a container's `attach --pid` child, or starts it. Returns the reason if the container stays outside the mesh.
  private func reconcile(_ process: pid_t) -> String? {
    guard var one = followed[process] else { return nil }
    defer { followed[process] = one }
    _ = one.waiting?.receive(FollowerSocket.Step.self)
    if one.link?.hasEnded == true { one.link = nil }
    let isStopping = one.isStopping
    if one.report.isRegistered || isStopping { one.lastCaptured = .now }
    let runtimeMayProceed: Bool = isStopping ? one.report.isWithdrawn : one.report.isRegistered
    if runtimeMayProceed || one.waiting?.hasEnded == true { one.waiting = nil }
    var order = plan.order(for: one.container, wasHealthy: one.wasHealthy, isStopping: isStopping)
    order.formerAddresses = predecessors.formerAddresses(for: one.container)
    order.neighbours = neighbours
    order.unpublishedPorts = one.unpublishedPorts
    if let link = one.link, exchange(&one.told, with: order) != order { link.send(order) }
    guard one.child == nil, .now >= one.nextAttempt else { return nil }
    if isCapturedWithAnother(one.container) {
      one.waiting = nil
      one.lastCaptured = .now
      return nil
    }
    if let obstacle = plan.obstacle(one.container) {
      one.waiting = nil
      return obstacle
    }
    // Unless fail-closed, do not capture while the node is down: the container's connections would hang.
    guard plan.guardRules != nil || plan.client.isListening else {
      return "\(one.container.name) waits for node \(plan.client.node)"
    }
    one.network = one.container.network
    guard one.network != nil, predecessors.release(one.network) else { return nil }
    one.unpublishedPorts = plan.unpublishedPorts(of: one.container)
    do { one.child = try start(process, one.container) } catch { return "\(error)" }
    return nil
  }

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
