import Capture
import Cluster
import Membership
import Networking
import Primitives
import Transport

/// The workloads of this node: registered by those who run them, watched, published when healthy, withdrawn before they
/// stop.
public actor LocalWorkloads {
  public typealias EventSink = @Sendable (WorkloadEvent) -> Void
  public typealias Remember = @Sendable (_ ports: [UInt8], _ completion: @escaping @Sendable () -> Void) -> Void
  private typealias Entry = RegisteredWorkload

  private let cluster: ClusterRuntime
  private let loop: EventLoop
  private var ports: OutboundPorts
  /// Stores `OutboundPorts.bytes` in the order of the calls, and calls back when they are on the disk.
  private let remember: Remember
  private let startedAt = ContinuousClock.now
  private let timing: Timing
  private let wallMilliseconds: @Sendable () -> UInt64
  private let propagation: EndpointPropagation
  /// Counts a workload's in-flight requests.
  private let underWay: @Sendable (WorkloadKey) -> Int
  /// Counts a workload's unanswered requests that are unlikely to end soon.
  private let lasting: @Sendable (WorkloadKey) async -> Int
  /// Called after every change, before the registration is answered: opens the outbound listener, gets the certificate.
  private let prepare: @Sendable () async throws -> Void
  private var entries: [WorkloadKey: Entry] = [:]
  /// Incremented by each change of `entries` that other components must see.
  private var version: UInt64 = 0
  private var nextToken: UInt64 = 0
  private var isClosed = false
  private var isFrozen = false
  private var previous = PreviousWorkloads()
  private var crashed = CrashedWorkloads()
  private var lapses = WorkloadLapses()
  private var crashReview: Task<Void, Never>?
  private var certificates: CertificateManager?

  public init(
    cluster: ClusterRuntime, loop: EventLoop, ports: OutboundPorts, remember: @escaping Remember, timing: Timing = Timing(),
    wallMilliseconds: @escaping @Sendable () -> UInt64, propagation: EndpointPropagation,
    underWay: @escaping @Sendable (WorkloadKey) -> Int, lasting: @escaping @Sendable (WorkloadKey) async -> Int,
    prepare: @escaping @Sendable () async throws -> Void
  ) {
    self.cluster = cluster
    self.loop = loop
    self.ports = ports
    self.remember = remember
    self.timing = timing
    self.wallMilliseconds = wallMilliseconds
    self.propagation = propagation
    self.underWay = underWay
    self.lasting = lasting
    self.prepare = prepare
  }

  public var needs: WorkloadNeeds {
    var best: [AccountKey: (preference: Int, key: WorkloadKey)] = [:]
    // Pick one workload per account as proof for the CA, preferably not a leaving one. No sorting: this runs per registration.
    for (key, entry) in entries {
      let account = AccountKey(
        namespace: entry.registration.namespace, serviceAccount: entry.registration.serviceAccount)
      let rank = (entry.health == .leaving ? 0 : 1, key)
      if best[account].map({ $0 < rank }) ?? true { best[account] = rank }
    }
    return WorkloadNeeds(
      version: version, outboundPorts: entries.mapValues(\.outboundPort),
      forwards: entries.mapValues(\.registration.forwards), captures: entries.compactMapValues(\.registration.capture),
      hostCaptures: entries.compactMapValues(\.registration.hostCapture),
      users: entries.mapValues(\.registration.access), applications: entries.mapValues(\.owners),
      accounts: best.mapValues(\.key))
  }

  /// The scrape targets of the workloads that expose metrics, sorted.
  public var metricsPages: [ScrapeTarget] {
    entries.filter { $0.value.stranger == nil }.sorted { $0.key < $1.key }.compactMap { ScrapeTarget($0.value.registration) }
  }

  /// The processes that registered workloads, each with the account of its workload.
  public var registrars: [Registrar] {
    entries.values.compactMap { entry in
      let registration = entry.registration
      let account = AccountKey(namespace: registration.namespace, serviceAccount: registration.serviceAccount)
      return registration.process.map {
        Registrar(process: $0, users: registration.access, workload: registration.key, account: account)
      }
    }
  }

  public var registrations: [WorkloadRegistration] { entries.values.map(\.registration).sorted { $0.key < $1.key } }

  /// The last failed check of each workload that gets no requests because of it.
  public var failedChecks: [WorkloadKey: FailedCheck] {
    entries.filter { $0.value.health == .starting || $0.value.health == .unhealthy }.compactMapValues(\.failedCheck)
  }

  public var strangers: [WorkloadKey: Stranger] { entries.compactMapValues { $0.stranger ?? $0.owners.strangerAtOtherAddress } }

  public var repeatedLapses: RepeatedLapses { lapses.repeated(at: .now) }

  /// Notes that the program of a workload without a port has crashed. It stays out of the registry, since nobody calls it.
  public func noteCrash(of key: WorkloadKey) {
    if let entry = entries[key] { lapses.note(entry.registration, at: .now) }
  }

  /// Why workloads are excluded from their additional services.
  public var failedServiceChecks: [WorkloadKey: [ServiceCheck: String]] { entries.mapValues(\.serviceErrors) }

  public func users(of key: WorkloadKey) -> WorkloadUsers? { entries[key]?.registration.access }

  /// The account of the workload whose captured control group has this process.
  func account(ofCapturedProcess process: Int32) -> AccountKey? {
    guard let own = ControlGroup(ofProcess: process) else { return nil }
    func depth(_ entry: Entry) -> Int {
      entry.registration.hostCapture?.selector.controlGroup.map { $0.contains(own) ? $0.components.count : 0 } ?? 0
    }
    guard let nearest = entries.values.max(by: { depth($0) < depth($1) }), depth(nearest) > 0 else { return nil }
    return AccountKey(namespace: nearest.registration.namespace, serviceAccount: nearest.registration.serviceAccount)
  }

  /// Registers a workload, which is `starting` until its first health check passes. The returned token ends the registration.
  public func register(_ registration: WorkloadRegistration, sink: @escaping EventSink) async throws -> UInt64 {
    try cluster.checkGrant(namespace: registration.namespace, account: registration.serviceAccount)
    // Only an application that is running already brings an outbound port. If the node has no record of its ports, a new
    // application waits until those have come back, so that it takes none of theirs.
    let registersAgain = registration.outboundPort != nil
    if ports.isNew, !registersAgain { try? await Task.sleep(until: startedAt + timing.homecoming) }
    let owners = ApplicationOwners(of: registration)
    var registration = registration
    registration.access.owners = owners.found
    let passing = await ServiceCheck.passing(of: registration, owners, in: cluster, on: loop)
    await awaitEndOfFormerRegistration(registration.key)
    guard !isClosed else { throw MeshError(.unavailable, "this node is stopping") }
    // Keep the old registry entry until the new one replaces it, so that the service always has one.
    if registration.capture != nil, entries[registration.key]?.awaitsSuccessor == true { entries[registration.key] = nil }
    try checkRoom(for: registration)
    nextToken &+= 1
    let token = nextToken
    let port = try choosePort(for: registration)
    // An application that has run all along keeps its traffic until a health check says otherwise.
    let isStillHealthy = registersAgain && previous.health[registration.key] == .healthy && registration.notReady == nil
    let health: WorkloadHealth = if registration.isWithdrawn { .leaving } else if isStillHealthy { .healthy } else { .starting }
    crashed.remove(registration.key)
    entries[registration.key] = Entry(
      registration: registration, token: token, outboundPort: port, health: health, createdAt: wallMilliseconds(), sink: sink,
      owners: owners, passing: passing
    )
    version &+= 1
    do {
      // The port is stored before the application learns it, since the application keeps it for its life.
      await withCheckedContinuation { told in remember(ports.bytes) { told.resume() } }
      try await publish(registration.key)
      try await prepare()
    } catch {
      await remove(registration.key, token: token)
      throw error
    }
    guard entries[registration.key]?.token == token else {
      throw MeshError(.unavailable, "the registration ended before it was complete")
    }
    let previousAddress = outboundAddresses.first { $0 == registration.outboundAddress }
    sink(.registered(outboundAddress: previousAddress ?? outboundAddresses[0], outboundPort: port))
    if health != .starting { sink(health == .leaving ? .withdrawn : .healthy) }
    previous.health[registration.key] = nil
    entries[registration.key]?.watch = Task { [registration] in
      if health != .leaving { await self.watchAll(registration, owners, token: token) }
    }
    return token
  }

  /// Throws if the workload's name, forwarded ports or capture collide with what is there, or if a limit on workloads is
  /// reached.
  private func checkRoom(for registration: WorkloadRegistration) throws {
    guard entries[registration.key] == nil else {
      throw MeshError(
        .conflict, "this node already has a workload \(registration.key); choose another --name, or end the other one")
    }
    guard entries.count < WorkloadLimits.workloadsMax else {
      throw MeshError(.tooLarge, "this node fronts \(WorkloadLimits.workloadsMax) workloads already")
    }
    if registration.access.isGranted { try checkShare(of: registration.access.registrar) }
    for forward in registration.forwards where !Self.isFree(forward.port, on: cluster.local.listenHost) {
      throw MeshError(
        .conflict, "port \(forward.port) of \(cluster.local.listenHost) is in use; choose another for --forward")
    }
    if let capture = registration.hostCapture { try refuseOverlap(with: capture) }
  }

  private func checkShare(of user: UInt32) throws {
    let most = WorkloadLimits.workloadsPerGranteeMax
    guard entries.values.count(where: { $0.registration.access.registrar == user }) >= most else { return }
    throw MeshError(.tooLarge, "this user has \(most) workloads on this node, the most that a grant allows")
  }

  private func refuseOverlap(with capture: HostCaptureSettings) throws {
    for (key, entry) in entries {
      guard let shared = entry.registration.hostCapture?.conflict(with: capture) else { continue }
      throw MeshError(.conflict, "\(shared) is captured for \(key) already, and can belong to one workload only")
    }
  }

  /// Waits briefly for the previous registration of this name to end, since a restarted workload may arrive first.
  private func awaitEndOfFormerRegistration(_ key: WorkloadKey) async {
    let deadline = ContinuousClock.now + timing.replacementTimeout
    while entries[key]?.awaitsSuccessor == false, !isClosed, ContinuousClock.now < deadline {
      try? await Task.sleep(for: .milliseconds(25))
    }
  }

  /// Drains a workload: returns once no node routes to it and its requests have finished. It can still make calls until its
  /// supervisor ends the registration.
  public func withdraw(_ key: WorkloadKey) async throws {
    if crashed.contains(key) { return await forgetCrash(key) }
    guard let entry = entries[key] else { throw MeshError(.notFound, "this node has no workload \(key)") }
    // An unfinished registration is removed at once: no client has the token to end it, and no node routes to it.
    if entry.watch == nil { return await remove(key, token: entry.token) }
    await leave([key], within: timing.propagation + timing.leaveGrace + timing.finishing)
    entry.sink(.withdrawn)
  }

  /// Publishes the workloads as leaving, waits until all nodes route by that, and then until the workloads have been quiet
  /// for a moment. Requests that are unlikely to end soon are not waited for.
  private func leave(_ keys: [WorkloadKey], within limit: Duration) async {
    let deadline = ContinuousClock.now + limit
    for key in keys {
      entries[key]?.watch?.cancel()
      entries[key]?.health = .leaving
      try? await publish(key)
    }
    guard !keys.isEmpty else { return }
    version &+= 1
    let lagging = await propagation.wait(for: keys, within: min(timing.propagation, limit))
    if !lagging.isEmpty { try? await Task.sleep(until: min(deadline, .now + timing.leaveGrace)) }
    let end = min(deadline, .now + timing.finishing)
    var quietSince = ContinuousClock.now
    while ContinuousClock.now < end, quietSince.duration(to: .now) < timing.quiet {
      let busy = keys.filter { underWay($0) > 0 }
      for key in busy where await lasting(key) < underWay(key) { quietSince = .now }
      // A busy workload is polled less often, since `lasting` looks at every connection.
      try? await Task.sleep(for: .milliseconds(busy.isEmpty ? 5 : 20))
    }
  }

  /// Removes a workload at once, because its supervisor is gone.
  public func ended(_ key: WorkloadKey, token: UInt64) async { await remove(key, token: token) }

  /// Announces that the workloads are leaving with this node, and waits up to `limit` for their requests to finish.
  public func leave(within limit: Duration) async {
    isClosed = true
    for (key, entry) in entries.sorted(by: { $0.key < $1.key }) where entry.watch == nil {
      await remove(key, token: entry.token)
    }
    await leave(entries.keys.sorted(), within: limit)
  }

  /// Withdraws everything, as the node stops.
  public func close() async {
    isClosed = true
    for key in crashed.keys { await forgetCrash(key) }
    for key in entries.keys.sorted() { if let token = entries[key]?.token { await remove(key, token: token) } }
  }

  private func remove(_ key: WorkloadKey, token: UInt64) async {
    guard !isFrozen, let entry = entries[key], entry.token == token else { return }
    entry.watch?.cancel()
    entries[key] = nil
    version &+= 1
    if entry.endsByCrash, !isClosed {
      if entry.health != .unhealthy { lapses.note(entry.registration, at: .now) }
      crashed.add(key, of: entry.registration.service, in: cluster.view)
      try? await cluster.publish(workload: entry.registryEntry(in: cluster.local.locality).crashed)
      crashReview = crashReview ?? Task { await reviewCrashes() }
    } else {
      try? await cluster.withdraw(namespace: key.namespace, name: key.name)
    }
    try? await prepare()
  }

  private func reviewCrashes() async {
    while !crashed.keys.isEmpty, !isClosed {
      try? await Task.sleep(for: CrashedWorkloads.reviewInterval)
      while let key = crashed.superseded(in: cluster.view, on: cluster.local.name) { await forgetCrash(key) }
    }
    crashReview = nil
  }

  private func forgetCrash(_ key: WorkloadKey) async {
    crashed.remove(key)
    try? await cluster.withdraw(namespace: key.namespace, name: key.name)
  }

  // MARK: Replacing the process

  /// Leaves the workloads published for the next process, also when their registrations end.
  public func freeze() {
    isClosed = true
    isFrozen = true
    for entry in entries.values { entry.watch?.cancel() }
  }

  public func expect(_ workloads: PreviousWorkloads) { previous = workloads }

  /// Expected workloads that have not registered.
  public var missing: [WorkloadKey] { previous.health.keys.sorted() }

  /// Whether no workload has a request to answer.
  public var areIdle: Bool { entries.keys.allSatisfy { underWay($0) == 0 } }

  // MARK: Health

  /// From now on, a workload is healthy only while `manager` has a valid certificate for its account.
  public func require(certificatesOf manager: CertificateManager) { certificates = manager }

  /// Updates a container's registration without ending a connection. `notReady` makes it unhealthy at once.
  public func update(_ new: WorkloadRegistration, interfaces: ContainerInterfaces) async throws {
    let key = new.key
    guard var entry = entries[key], entry.registration.process == new.process else {
      throw MeshError(.notFound, "this process has registered no workload \(key)")
    }
    let network = entry.registration.network
    let changesRouting =
      entry.registration.ports != new.ports || entry.registration.isInReplacement != new.isInReplacement
      || network?.container != interfaces
    network?.use(interfaces)
    entry.registration.isInReplacement = new.isInReplacement
    entry.registration.port = new.port
    entry.registration.otherPorts = new.otherPorts
    entry.registration.notReady = new.notReady
    entries[key] = entry
    if changesRouting {
      version &+= 1
      try await publish(key)
      try await prepare()
    }
    guard let reason = new.notReady, entries[key]?.health == .healthy else { return }
    entries[key]?.isLastResort = true
    entries[key]?.failedCheck = FailedCheck(
      method: .tcp, address: nil, isInOwnNetwork: true, error: reason, isFirst: false, isReported: true)
    await became(.unhealthy, key, entry.token, .unhealthy(reason: reason))
  }

  /// Waits until the workload has a valid certificate. Until then it is not healthy, and is told why.
  private func awaitCertificate(_ key: WorkloadKey, token: UInt64) async {
    guard let registration = entries[key]?.registration else { return }
    let account = AccountKey(namespace: registration.namespace, serviceAccount: registration.serviceAccount)
    guard let reason = await certificates?.problem(of: account), !Task.isCancelled else { return }
    if entries[key]?.health == .starting {
      await became(.starting, key, token, .starting(reason: reason))
    } else {
      await became(.unhealthy, key, token, .unhealthy(reason: reason))
    }
    while !Task.isCancelled, await certificates?.problem(of: account) != nil {
      // Mark it unhealthy: calls within the node need no certificate, and try unhealthy workloads but not starting ones.
      var probe = HealthProbe()
      if let entry = entries[key], entry.health == .starting, entry.registration.notReady == nil,
        await probe.probe(entry.checkedAddress, entry.registration.healthCheck, of: entry.owners, on: loop) == .healthy
      {
        await became(.unhealthy, key, token, .unhealthy(reason: reason))
      }
      try? await Task.sleep(for: timing.startingInterval)
    }
  }

  private func watchAll(_ registration: WorkloadRegistration, _ owners: ApplicationOwners, token: UInt64) async {
    await noteOwners(of: registration.key, token)
    guard !registration.serviceChecks.isEmpty else { return await watch(registration.key, token: token) }
    await withDiscardingTaskGroup { group in
      for check in registration.serviceChecks {
        let isPassing = entries[registration.key]?.passing.contains(check) == true
        group.addTask { [loop] in
          await check.watch(registration, owners, isPassing: isPassing, on: loop) {
            await self.note($0, of: check, registration.key, token)
          }
        }
      }
      await watch(registration.key, token: token)
    }
  }

  private func note(_ verdict: HealthVerdict, of check: ServiceCheck, _ key: WorkloadKey, _ token: UInt64) async {
    guard let before = entries[key], before.token == token else { return }
    entries[key]?.serviceErrors[check] = if case .unhealthy(let error) = verdict { error } else { nil }
    if verdict == .healthy { entries[key]?.passing.insert(check) } else { entries[key]?.passing.remove(check) }
    if entries[key]?.passing != before.passing { try? await publish(key) }
  }

  /// Repeats a workload's health check and publishes each change of its health, until the registration ends or is withdrawn.
  private func watch(_ key: WorkloadKey, token: UInt64) async {
    var tally = HealthTally()
    var probe = HealthProbe()
    var grace = AgentGracePeriod()
    if let delay = entries[key]?.registration.healthCheck.initialDelay { try? await Task.sleep(for: delay) }
    var report = FirstFailureReport(from: .now, gracePeriod: timing.startingGracePeriod)
    while true {
      await awaitCertificate(key, token: token)
      guard !Task.isCancelled, let entry = entries[key], entry.token == token else { return }
      let registration = entry.registration
      let check = registration.healthCheck
      let address = entry.checkedAddress
      let asked = ContinuousClock.now
      var verdict = await probe.probe(address, check, of: entry.owners, on: loop)
      if await grace.excuses(
        verdict, askedAt: asked, port: check.port, of: registration,
        isHealthy: entry.health == .healthy && probe.stranger == nil, on: loop)
      {
        verdict = .healthy
      }
      await noteOwners(of: key, token)
      guard !Task.isCancelled, entries[key]?.token == token else { return }
      entries[key]?.stranger = probe.stranger
      // A stranger is a fact and not a passing failure, so neither the start's grace period nor the threshold applies.
      if let stranger = probe.stranger, entries[key]?.health != .unhealthy {
        await became(.unhealthy, key, token, .unhealthy(reason: "\(stranger)"))
        continue
      }
      // `notReady` overrides the check. A workload that passes it all the same remains a last resort for callers.
      let isLastResort = verdict == .healthy && entries[key]?.registration.notReady != nil
      if let reason = entries[key]?.registration.notReady { verdict = .unhealthy(reason) }
      var failed: FailedCheck?
      if case .unhealthy(let error) = verdict {
        failed = FailedCheck(
          method: check.method, address: address, isInOwnNetwork: registration.capture != nil, error: error,
          isFirst: entry.health == .starting, isReported: entries[key]?.registration.notReady != nil || probe.stranger != nil)
      }
      if let failed, failed.isFirst, report.isDue(failed.error, at: .now) { entry.sink(.failing(failed)) }
      let isInGracePeriod = failed?.isFirst == true && !report.hasBegun
      entries[key]?.failedCheck = isInGracePeriod ? nil : failed
      switch tally.count(verdict, isHealthy: entry.health == .healthy, check) {
      case .healthy: await became(.healthy, key, token, .healthy)
      case .unhealthy(let reason): await became(.unhealthy, key, token, .unhealthy(reason: reason))
      case nil: break
      }
      guard let health = entries[key]?.health, entries[key]?.token == token else { return }
      // A last resort that is ready again stays one until enough checks have passed to make it healthy.
      let isRecovering = !isLastResort && verdict == .healthy && health != .healthy
      if entries[key]?.isLastResort != isLastResort, !isRecovering {
        entries[key]?.isLastResort = isLastResort
        try? await publish(key)
      }
      let isSoon = health == .starting || tally.isUndecided(isHealthy: health == .healthy)
      try? await Task.sleep(for: isSoon ? min(timing.startingInterval, check.period) : check.period)
    }
  }

  /// Tells the supervisor of the first owners, and the snapshots of a change of the application's users.
  private func noteOwners(of key: WorkloadKey, _ token: UInt64) async {
    guard !Task.isCancelled, let entry = entries[key], entry.token == token else { return }
    if let first = entry.owners.firstOwners, entry.registration.firstOwners != .known(first) {
      entries[key]?.registration.firstOwners = .known(first)
      entry.sink(.listening(firstOwners: first))
    }
    let found = entry.owners.found
    guard found != entry.registration.access.owners else { return }
    entries[key]?.registration.access.owners = found
    version &+= 1
    try? await prepare()
  }

  private func became(_ health: WorkloadHealth, _ key: WorkloadKey, _ token: UInt64, _ event: WorkloadEvent) async {
    guard let entry = entries[key], entry.token == token, entry.health != .leaving else { return }
    entries[key]?.health = health
    if entry.health == .healthy, health == .unhealthy { lapses.note(entry.registration, at: .now) }
    try? await publish(key)
    // Delay the event until this node routes to the workload, since "healthy" promises that local calls reach it.
    await propagation.waitForThisNode(key, within: timing.propagation)
    if entries[key]?.token == token, entries[key]?.health == health { entry.sink(event) }
  }

  private func publish(_ key: WorkloadKey) async throws {
    guard let entry = entries[key] else { return }
    try await cluster.publish(workload: entry.registryEntry(in: cluster.local.locality))
  }

  // MARK: Ports

  private func choosePort(for registration: WorkloadRegistration) throws -> UInt16 {
    let owner = OutboundPorts.Owner(registration.key, serviceAccount: registration.serviceAccount)
    let addresses = outboundAddresses + (registration.hostCapture == nil ? [] : ["\(IPAddress.loopback)"])
    let port = ports.claim(for: owner, told: registration.outboundPort, held: Set(entries.values.map(\.outboundPort))) { port in
      addresses.allSatisfy { Self.isFree(port, on: $0) }
    }
    guard let port else { throw MeshError(.unavailable, "no outbound port is free on \(cluster.local.listenHost)") }
    return port
  }

  private var outboundAddresses: [String] { OutboundPorts.addresses(ofNodeAt: cluster.local.listenHost) }

  private static func isFree(_ port: UInt16, on host: String) -> Bool {
    guard let address = try? SocketAddress(parsing: AddressForm.hostPort(host, port)) else { return false }
    return (try? Listener.checkAvailable(address)) != nil
  }
}
