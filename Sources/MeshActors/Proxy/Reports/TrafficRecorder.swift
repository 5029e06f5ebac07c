import Cluster
import Inspection
import Networking
import Primitives
import Problems
import Proxy
import SnapshotModel
import Telemetry
import Traffic
import Trials

/// Keeps 15 minutes of this node's calls, taken from the proxy threads' existing counters, and the cluster's events.
public actor TrafficRecorder {
  private let proxy: ProxyRuntime
  private let capture: HostCapture
  private let countForReleases: @Sendable ([CountedCalls]) -> Void
  private let clock: WallClock
  /// When this process began recording. It keeps name table and event versions distinct from an earlier process's.
  private let began: UInt64
  private var calls: CallSeries<ServiceCall>
  private var received: CallSeries<String>
  private var details: CallDetails
  /// The caller and callee of each flow, per proxy thread.
  private var flows: [[FlowID: TrafficNames.Flow]] = []
  private var refusals = RefusalHistory()
  package nonisolated let trialCounts = TrialCounts()
  private var trialAnswers: (@Sendable (TrialQuestion) async -> TrialAnswer)?
  private var record = ClusterRecord()
  /// The calls not yet reported to the node's current process; nil until this process is replaced.
  private var untold: [ReplacedCalls]?
  private var readAt: Instant?
  private var reading: Task<Void, Never>?
  /// The missing destinations, cached for one revision and one state of the registry.
  private var missing: (state: SIMD2<UInt64>, found: [MeshHealth.Facts.MissingDestination])?
  private var stopped = StoppedServices()
  private var certificates: @Sendable () async -> [CertificateSpan] = { [] }
  private var problems: @Sendable () async -> [Problem] = { [] }
  private var lapses: @Sendable () async -> RepeatedLapses = { RepeatedLapses() }
  /// The requests that this process has had at its gateways.
  public private(set) var gatewayRequests: UInt64 = 0

  public init(
    proxy: ProxyRuntime, capture: HostCapture, clock: WallClock, countForReleases: @escaping @Sendable ([CountedCalls]) -> Void
  ) {
    self.proxy = proxy
    self.capture = capture
    self.countForReleases = countForReleases
    self.clock = clock
    began = clock.milliseconds()
    let step = CallSeriesSteps.step(at: began).number
    calls = CallSeries(step: step)
    received = CallSeries(step: step)
    details = CallDetails(step: step)
  }

  /// Reads the proxy threads' counters at the end of each time step.
  public func run() async {
    while !Task.isCancelled {
      let (_, elapsed) = CallSeriesSteps.step(at: clock.milliseconds())
      try? await Task.sleep(for: .seconds(max(0.01, CallSeriesSteps.seconds - elapsed)))
      await read()
      await readRefusals()
    }
  }

  // MARK: Told by the node

  public func note(_ events: [ClusterEvent]) { record.add(events) }
  public func use(certificates: @escaping @Sendable () async -> [CertificateSpan]) { self.certificates = certificates }
  public func use(problems: @escaping @Sendable () async -> [Problem]) { self.problems = problems }
  public func use(lapses: @escaping @Sendable () async -> RepeatedLapses) { self.lapses = lapses }
  public func use(trialAnswers: @escaping @Sendable (TrialQuestion) async -> TrialAnswer) { self.trialAnswers = trialAnswers }

  /// Counts calls that did not pass through this node's proxy threads.
  public func count(_ reported: [ReportedCall]) { add(reported.map(\.counted)) }

  public func count(replaced: [ReplacedCalls]) { add(replaced.flatMap(\.calls)) }

  // MARK: Reading

  /// In a replaced process, returns what the proxy threads have counted since the last call.
  public func takeCalls() async -> [ReplacedCalls] {
    // From the first call on, `add` also collects the calls in `untold`. Clearing `readAt` forces a fresh read.
    untold = untold ?? []
    readAt = nil
    await read()
    return exchange(&untold, with: []) ?? []
  }

  package func newlyUnansweredRequests() async -> Int { await proxy.newlyUnansweredRequests() }

  /// At a trial's end, the pairs with a call still open from before the trial, to which its new timeout did not apply.
  package func pairs(outlasting trial: Trial) async -> [TrialPair] {
    let names = TrafficNames(snapshot: proxy.snapshot)
    return await proxy.longLivedStreams(olderThan: .seconds(trial.seconds))
      .filter { $0.isOpaque ? trial.limitsConnections : trial.limitsResponses }
      .map { stream in
        let isFromGateway = names.flow(stream.labels)?.call.caller.kind == .gateway
        return TrialCounts.pair(isFromGateway ? .gateway : .sent, stream.labels)
      }
      .filter(trial.scope.contains)
  }

  /// Collects everything that the proxy threads have counted so far.
  package func catchUp() async {
    readAt = nil
    await read()
    await readRefusals()
  }

  /// Reads the proxy threads' counters, unless they were just read. Concurrent callers share one read.
  private func read() async {
    if let reading { return await reading.value }
    let now = EventLoop.monotonicNow()
    if let readAt, now - readAt < Self.pause, CallSeriesSteps.step(at: clock.milliseconds()).number == calls.step { return }
    readAt = now
    let task = Task { await readWorkers() }
    reading = task
    await task.value
    reading = nil
  }
  private static let pause: Duration = .milliseconds(500)

  private func readWorkers() async {
    let workers = await proxy.takeCalls()
    // A reading at the end of a step belongs to that step.
    let (step, elapsed) = CallSeriesSteps.step(at: clock.milliseconds())
    let isLate = elapsed > Self.lateness
    if isLate { advance(to: step) }
    let names = TrafficNames(snapshot: proxy.snapshot)
    if let snapshot = names.snapshot { stopped.follow(snapshot, at: clock.milliseconds()) }
    details.forgetWaiting()
    // Add the oldest calls first, since a pair's start time is that of its earliest call.
    add(workers.enumerated().flatMap { counted(in: $1, of: $0, names) }.sorted { $0.age > $1.age })
    if !isLate { advance(to: step) }
  }
  /// A reading within this many seconds after the end of a step still counts for that step.
  private static let lateness = 0.5

  /// Reads the refusals. Separate from `read`, whose throttling would hide a refusal from a query made right after it.
  private func readRefusals() async {
    let counts = await RefusalCounts(of: proxy.takeRefusals(), resets: capture.takeStrictResets(), in: proxy.snapshot)
    refusals.add(counts, at: clock.milliseconds(), monotonic: EventLoop.monotonicNow())
    trialCounts.with { $0.count(counts, at: $1) }
  }

  private func counted(in calls: WorkerCalls, of worker: Int, _ names: TrafficNames) -> [CountedCalls] {
    if worker == flows.count { flows.append([:]) }
    let now = EventLoop.monotonicNow().nanoseconds
    return calls.ledger.entries.compactMap { entry in
      let labels = calls.reading.labels(of: entry.flow)
      guard let flow = flows[worker][entry.flow] ?? names.flow(labels) else { return nil }
      flows[worker][entry.flow] = flow
      return CountedCalls(
        source: CallSource(flow.call, entry.way, isReceived: flow.receiver != nil), protection: flow.call.protection,
        isTLS: entry.way.isTLS, receiver: flow.receiver, isAnonymous: flow.isAnonymous, labels: labels, result: entry.result,
        durations: DurationCounts(buckets: entry.buckets), microseconds: entry.nanoseconds / 1000,
        age: (now - min(now, entry.earliestStart)) / 1_000_000)
    }
  }

  /// Adds calls to the details, to the requests that workloads have received, and to the calls between services.
  /// The last of these counts each call once: on the caller's side, or on the receiver's if no node reports the caller's.
  private func add(_ counted: [CountedCalls]) {
    let now = clock.milliseconds()
    for one in counted {
      var source = one.source
      source.isReceived = source.isReceived && !one.isAnonymous
      // Skip the server-side count of a call within one node, since it cannot differ from the client side's.
      if source.isReceived, source.fromNode == source.toNode { continue }
      details.add(source, one.result, one.durations, start: now - min(now, one.age))
    }
    for one in counted {
      let result = one.result
      guard let numbers = one.numbers(isLeavingUsual: result.outcome == .abandoned && !details.isDoubtful(one.source.pair))
      else {
        continue
      }
      if let workload = one.receiver { received.add(numbers, to: workload) }
      guard one.receiver == nil || one.isAnonymous else { continue }
      let fault = CallFault(
        flags: result.flags, status: result.status, grpcStatus: result.grpcStatus.flatMap { $0 < 16 ? $0 : nil })
      calls.add(numbers, to: one.call, fault: numbers.failures > 0 ? fault : nil)
      if one.source.caller.kind == .gateway { gatewayRequests &+= numbers.requests }
    }
    untold? += counted.compactMap(ReplacedCalls.init)
    trialCounts.count(counted)
    countForReleases(counted)
  }

  private func advance(to step: UInt64) {
    calls.advance(to: step)
    received.advance(to: step)
    details.advance(to: calls.step)
  }

  // MARK: Telling

  public func refusalMetric() async -> MetricFamily {
    await readRefusals()
    return refusals.metric
  }

  func report(_ question: TrafficQuestion) async -> TrafficReport {
    var report = TrafficReport()
    let wantsReceived = !question.workloads.isEmpty
    if question.recent || question.history != nil || question.breakdown != nil || wantsReceived { await read() }
    if question.recent {
      report.report(await problems())
      let repeated: RepeatedLapses = await lapses()
      report.flapping = repeated.workloads
      report.crashing = repeated.servicesWithoutPort
      report.suspects = details.suspects
      addRecent(to: &report, question)
    }
    if question.recent || question.refusals == true {
      await readRefusals()
      report.refusals = refusals.recent(at: clock.milliseconds())
    }
    if wantsReceived { report.received = receivedRequests(of: Set(question.workloads)) }
    if let asked = question.breakdown {
      let elapsed = CallSeriesSteps.step(at: clock.milliseconds()).elapsed
      report.breakdown = details.breakdown(of: asked.services, nodeCount: asked.nodeCount, elapsed: elapsed).encoded
      report.sample = await sample(for: asked)
    }
    if let ids = question.requestIDs { report.requests = await proxy.outlines(of: Set(ids)) }
    if let id = question.history {
      report.history = history(of: id)
      report.historyBegan = began
    }
    if let id = question.rules { report.rules = proxy.snapshot?.rules(of: id) }
    if let asked = question.trial { report.trial = await trialAnswers?(asked) }
    if question.certificates { report.certificates = await certificates() }
    return report
  }

  private func sample(for question: BreakdownQuestion) async -> [SampledRequest]? {
    guard let services = question.sampled, !services.isEmpty else { return nil }
    let now: UInt64 = clock.milliseconds()
    return await proxy.sample(of: Set(services), since: (now - min(now, SampledRequest.ageMillisecondsMax)) * 1000).latest(
      atMost: question.sampleMax)
  }

  private func addRecent(to report: inout TrafficReport, _ question: TrafficQuestion) {
    let elapsed = CallSeriesSteps.step(at: clock.milliseconds()).elapsed
    let recent = calls.recent(elapsed: elapsed)
    // A version has this process's start time in its upper bits, and a counter in its lower 20 bits.
    let version = began << 20 &+ calls.version
    report.namesVersion = version
    if question.knownNames != version { report.names = calls.names }
    report.recent = recent.encode()
    report.ejected = proxy.ejectedEndpoints().map { service, endpoint, node in
      MeshHealth.Facts.EjectedEndpoint(
        service: "\(service.namespace)/\(service.name)", address: AddressForm.hostPort(endpoint.address, endpoint.port),
        node: node?.string)
    }
    report.missing = recent.calls.contains { $0.fault?.flags.contains(.noClusterFound) == true } ? missingDestinations() : []
    if !proxy.peers.unreached.isEmpty { report.stranded = proxy.snapshot?.strandedSubsets }
    let now = EventLoop.monotonicNow()
    report.unreached = proxy.peers.outages(at: now).map(\.string)
    report.returned = proxy.peers.returns.filter { now - $0.value < LinkStates.memory }.reduce(into: [:]) {
      $0[$1.key.string] = UInt64(max(0, (now - $1.value).inMilliseconds))
    }
    report.stoppedServices = stopped.latest
    report.time = clock.milliseconds()
    let knownVersion = question.knownEvents ?? 0
    let isOfThisProcess = knownVersion >> 20 == began
    let knownEventCount: UInt64 = isOfThisProcess ? knownVersion & 0xF_FFFF : 0
    report.events = record.events(after: knownEventCount)
    report.eventsVersion = began << 20 &+ record.count
  }

  private func missingDestinations() -> [MeshHealth.Facts.MissingDestination] {
    guard let snapshot = proxy.snapshot else { return [] }
    let state = SIMD2(snapshot.revision, snapshot.registryVersion)
    if let missing, missing.state == state { return missing.found }
    let found = snapshot.missingDestinations
    missing = (state, found)
    return found
  }

  /// - Parameter wanted: the workloads to report, as `namespace/name`.
  private func receivedRequests(of wanted: Set<String>) -> [ReceivedRequests] {
    let names = received.names
    let recent = received.recent(elapsed: CallSeriesSteps.step(at: clock.milliseconds()).elapsed)
    return recent.calls.compactMap { call in
      guard let workload = names[call.place], wanted.contains(workload) else { return nil }
      let flow = CallFlow(call, over: recent.seconds, at: 0)
      return ReceivedRequests(
        workload: workload, rate: flow.rate, failedShare: flow.numbers.failedShare, p99: flow.p99)
    }
  }

  private func history(of id: String) -> [[UInt8]] {
    if id.isEmpty {
      return [calls.history { $0.caller.kind == .gateway }, calls.history { _ in true }].map(CallNumbers.encode)
    }
    return [calls.history { $0.called.id == id }, calls.history { $0.caller.id == id }].map(CallNumbers.encode)
  }
}
