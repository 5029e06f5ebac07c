import CLinux
import Networking
import Primitives
import SnapshotModel
import Synchronization
import Telemetry
import Traffic

/// The data plane as the control side sees it: workers, and the state they serve.
///
/// Safe to use from any task. `publish` calls must not overlap; the runtime's owner orders them.
public final class ProxyRuntime: Sendable {
  private let workers: [LoopBound<Worker>]
  private let resolver: Resolver
  private let names: NameWatch
  private let overload: OverloadManager
  public let budgets = RateLimitBudgets()
  public let logins = SharedLoginState()
  public let foreignPorts = ForeignPorts()
  public let peers: PeerTable
  public let portOwners = RemotePortOwners()
  private let filterStores = FilterStores()
  private let fileReader = TLSFileReader()
  /// The number of timed-out queries that some worker has still not answered.
  private let overdueQuestions: Atomic<Int> = Atomic(0)
  private let book = Mutex(Book())
  /// In Unix time.
  private let startedMilliseconds = wallClockMilliseconds()
  /// Emits each JWKS that lacked a token's signing key, and so may need refreshing.
  public let missedKeySets: AsyncStream<TokenRule.KeySource>

  /// What the runtime has published so far, and the calls that the node's previous process has recorded.
  private struct Book {
    var open: [ProxyListener: SocketAddress] = [:]
    var generation: UInt64 = 0
    var serving: ServingState?
    var earlierCalls: CallReport?
  }

  /// Starts `count` worker threads that serve `state`. Its listeners are opened later, by `publish`.
  public init(workers count: Int, serving state: ProxyState, seed: UInt64 = UInt64.random(in: .min ... .max))
    throws(SystemError)
  {
    ProcessSettings.ignoreBrokenPipe()
    resolver = try Resolver(state.options.nameServers.map { .listed($0) } ?? .ofThisHost)
    names = NameWatch(resolver)
    overload = OverloadManager(state.options.overload)
    let files: TLSFiles = fileReader.readAtStart(ServingState.tlsPaths(of: state.snapshot, after: nil))
    let first = ServingState(state, files: files, generation: 0)
    book.withLock { $0.serving = first }
    let (missed, sink) = AsyncStream.makeStream(
      of: TokenRule.KeySource.self, bufferingPolicy: .bufferingNewest(ProxyLimits.missedKeySets))
    missedKeySets = missed
    var workers: [LoopBound<Worker>] = []
    let loops = try (0..<max(1, count)).map { index throws(SystemError) in try EventLoop(name: "mesh-worker-\(index)") }
    peers = PeerTable(probingOn: loops[0])
    let shared = SharedByWorkers(
      resolver: resolver, overload: overload, deferredAccepts: DeferredAccepts(), budgets: budgets, logins: logins,
      peerTable: peers, portOwners: portOwners, filterStores: filterStores)
    for (index, loop) in loops.enumerated() {
      let worker = Worker(loop: loop, index: index, state: first, shared: shared, seed: seed &+ UInt64(index)) {
        sink.yield($0)
      }
      let bound = LoopBound(worker, on: loop)
      try loop.start()
      loop.post { bound.value.install(first) }
      workers.append(bound)
    }
    self.workers = workers
    let all = workers
    for worker in workers { worker.loop.post { worker.value.meet(all) } }
    all[0].loop.post { all[0].value.shedder.watchHost() }
  }

  /// Who listens at an undeclared port of this host.
  public func owner(at address: SocketAddress) -> PortOwner {
    book.withLock { $0.serving }?.otherPorts.owner(at: address) ?? .nobody
  }

  /// Makes every worker serve `state`: opens new listeners, closes those that are gone, swaps the snapshot.
  ///
  /// Returns when all workers serve it. A listener that cannot be opened is reported and does not stop the rest. Requests
  /// under way finish on the state they began with.
  public func publish(_ state: ProxyState) async -> PublishResult {
    let before = book.withLock { $0 }
    let paths: Set<String> = ServingState.tlsPaths(of: state.snapshot, after: before.serving)
    fileReader.forget(allBut: paths)
    let files: TLSFiles = await fileReader.read(paths)
    cl_use_signal_stack()
    // Outside the lock: it may take long, and the node's status must not wait for it.
    let serving = ServingState(state, files: files, generation: before.generation + 1, after: before.serving)
    let alreadyOpen = book.withLock { book in
      book.generation = serving.generation
      book.serving = serving
      return book.open
    }
    let wanted = Set(state.listeners)
    let gone = alreadyOpen.keys.filter { !wanted.contains($0) }
    resolver.refresh(every: state.snapshot.settings.dnsRefreshRate)
    // Install the snapshot first, so that a new listener never runs with a state that lacks it.
    await onEachWorker { worker in
      if worker.group.ownIndex == 0 { worker.shared.overload.use(serving.options.overload) }
      worker.install(serving)
      for listener in gone { worker.close(listener) }
    }
    book.withLock { book in for listener in gone { book.open[listener] = nil } }
    foreignPorts.noteClosed(gone, at: EventLoop.monotonicNow())
    var statuses: [ListenerStatus] = []
    var shared: [SharedListener] = []
    for listener in state.listeners {
      if let address = alreadyOpen[listener] {
        statuses.append(ListenerStatus(listener: listener, address: address))
      } else {
        statuses.append(await open(listener, noting: &shared))
      }
    }
    // Share the listeners in one batch, since a resuming node opens thousands.
    if !shared.isEmpty {
      await onEachWorker { [shared] worker in
        for one in shared { worker.listeners.share(one.listener, at: one.address, balance: one.balance, on: worker) }
      }
    }
    foreignPorts.settle(wanting: state.listeners)
    return PublishResult(
      revision: state.snapshot.revision, registryVersion: state.snapshot.registryVersion, listeners: statuses)
  }

  /// Why files that the served state names for TLS cannot be used, a sentence for each.
  public func tlsProblems(hasSecret: (Substring) -> Bool) -> [String] {
    book.withLock { $0.serving }?.tls.problems(hasSecret: hasSecret) ?? []
  }

  /// The certificate, key and CRL files as they are served.
  public var tlsFiles: TLSFiles { book.withLock { $0.serving }?.tls.files ?? TLSFiles() }

  /// Those files as they are now, or nil if none has changed.
  public func changedTLSFiles() async -> TLSFiles? {
    let served: TLSFiles = tlsFiles
    let present: TLSFiles = await fileReader.read(served.paths)
    return present == served ? nil : present
  }

  /// A listener for which only some worker threads have a socket.
  private typealias SharedListener = (listener: ProxyListener, address: SocketAddress, balance: ConnectionBalancer)

  /// Binds a socket for each accepting worker, all to the port that the first one got; a Unix socket on the first worker alone.
  private func open(_ listener: ProxyListener, noting shared: inout [SharedListener]) async -> ListenerStatus {
    let own = book.withLock { $0.open }.lazy.filter { $0.key.isUDP == listener.isUDP }.map(\.value)
    if let error = foreignPorts.refusal(of: listener, besides: own, at: EventLoop.monotonicNow()) {
      return ListenerStatus(listener: listener, error: error)
    }
    if case .unix(let path) = listener.address {
      do { try HostRoots.inForce.checkDirectory(ofSocket: path) } catch {
        return ListenerStatus(listener: listener, error: error)
      }
    }
    var address = listener.address
    let count = listener.isOfOneWorker ? 1 : workers.count
    let balance = ConnectionBalancer(workers: count)
    let accepting = listener.acceptingWorkers(of: count, inherited: StoredSocket.stream.inheritedCount(at: address))
    for worker in accepting.map({ workers[$0] }) {
      let wanted = address
      let result = await Self.on(worker) { worker in
        Result { () throws(SystemError) in try worker.open(listener, at: wanted, balance: balance) }
      }
      switch result {
      case .success(let bound): address = bound
      case .failure(let error):
        await onEachWorker { $0.close(listener) }
        return ListenerStatus(listener: listener, error: error)
      }
    }
    let bound = address
    if accepting.count < count { shared.append((listener, bound, balance)) }
    book.withLock { $0.open[listener] = bound }
    return ListenerStatus(listener: listener, address: bound)
  }

  /// Closes all listeners except those for the outbound traffic of local workloads.
  public func closeIngress() async {
    await onEachWorker { worker in
      for listener in worker.listeners.ingress { worker.close(listener) }
    }
  }

  /// Stops accepting and lets requests finish, at most until `deadline` has passed. True when all did.
  public func drain(within deadline: Duration) async -> Bool {
    book.withLock { $0.open = [:] }
    await onEachWorker { $0.drain() }
    let end = EventLoop.monotonicNow() + deadline
    while EventLoop.monotonicNow() < end {
      if await openConnections() == 0 { return true }
      try? await Task.sleep(for: .milliseconds(20))
    }
    return await openConnections() == 0
  }

  /// Ends all connections and threads, after briefly waiting for remaining spans and log records to be exported.
  public func stop() async {
    await onEachWorker { $0.exports.flush() }
    let end = EventLoop.monotonicNow() + ProxyLimits.exportFlushTime
    while await collect({ $0.exports.isSettled }).contains(false), EventLoop.monotonicNow() < end {
      try? await Task.sleep(for: .milliseconds(10))
    }
    await onEachWorker { $0.shutDown() }
    for worker in workers { worker.loop.stop() }
    resolver.stop()
  }

  /// Sends metrics to a receiver: a whole message of `OTLPMetrics`.
  ///
  /// - Parameter workload: the `WorkloadFacts.key` of the workload in whose name they are sent.
  public func send(_ metrics: [UInt8], to receiver: TelemetryReceiver, forWorkload workload: String) async -> ExportVerdict {
    await withCheckedContinuation { continuation in
      workers[0].loop.post { [worker = workers[0]] in
        let request = ServiceCall.Request(.metrics, metrics, to: receiver)
        let isCalled = worker.value.serviceCalls.call(receiver, request, for: workload) { continuation.resume(returning: $0) }
        if !isCalled { continuation.resume(returning: .later(after: nil)) }
      }
    }
  }

  /// Adds the outcome of a push of metrics to `ProxyStatistics.exports`.
  public func count(pushed counts: ExportCounts, to receiver: TelemetryReceiver) {
    workers[0].loop.post { [worker = workers[0]] in worker.value.exports.count(pushed: counts, to: receiver) }
  }

  public func run(_ call: KeyServerCall) async -> KeyServerCall.Outcome {
    await withCheckedContinuation { continuation in
      workers[0].loop.post { [worker = workers[0]] in call.run(on: worker.value) { continuation.resume(returning: $0) } }
    }
  }

  public func run(_ call: GatewayBackendCall) async -> GatewayBackendCall.Outcome {
    await withCheckedContinuation { continuation in
      workers[0].loop.post { [worker = workers[0]] in call.run(on: worker.value) { continuation.resume(returning: $0) } }
    }
  }

  // MARK: Filters

  /// Returns when the workers have started the plug-ins that waited for these modules.
  public func use(_ modules: LoadedModules) async { await onEachWorker { $0.filters.use(modules) } }

  /// A sentence for each plug-in or script that has failed on some worker.
  public func filterProblems() async -> [String] {
    Set(await observe { $0.filters.instances.values.compactMap(\.problem) }.joined()).sorted()
  }

  /// The receivers of spans and log records that are in use and failing, as `host:port`.
  public func failingReceivers() async -> [String] { Set(await observe { $0.exports.failingReceivers }.joined()).sorted() }

  // MARK: Names outside the mesh

  /// Sets the DNS names to keep resolved. `changed` is called, on any thread, when a name's addresses change.
  public func watch(names wanted: [String], changed: @escaping @Sendable () -> Void) { names.watch(wanted, changed: changed) }

  /// The known addresses of the watched names. If a name has addresses in the IP family of `own`, only those are returned, since
  /// the other family may be unreachable.
  public func addresses(ofNamesSeenFrom own: IPAddress?) -> [String: [String]] {
    names.addresses.mapValues { found in
      let fitting = found.filter { $0.isV6 == (own?.isV6 ?? false) }
      return (fitting.isEmpty ? found : fitting).map(\.description)
    }
  }

  /// Finds the addresses of a name outside the mesh, in the order to try them; none when it cannot be resolved. `answer` is called
  /// on any thread, never once the runtime has stopped.
  public func lookUp(_ name: String, _ answer: @escaping @Sendable ([IPAddress]) -> Void) {
    if let known = resolver.addresses(of: name, now: EventLoop.monotonicNow(), answer: answer) { answer(known) }
  }

  /// The number of in-flight requests and open TCP connections to a local workload, given its `WorkloadFacts.key`.
  public func requestsUnderWay(to workload: String) -> Int {
    guard let serving = book.withLock({ $0.serving }), let index = serving.localWorkload(key: workload) else { return 0 }
    return serving.activity[index].count
  }

  /// The number of a workload's in-flight requests and connections that are unlikely to end soon.
  public func longLivedStreams(to workload: String) async -> Int {
    await collect { $0.longLivedStreams(to: workload) }.reduce(0, +)
  }

  /// The connections that detached workloads still have.
  public func leftoverConnections() async -> Int { await collect { $0.leftoverConnections }.reduce(0, +) }

  public func longLivedStreams(olderThan age: Duration) async -> Set<LongLivedStream> {
    Set(await collect { LongLivedStream.all(at: $0, olderThan: age) }.joined())
  }

  /// The requests that have been without a response for 10 to 20 s.
  public func newlyUnansweredRequests() async -> Int {
    await collect { UnansweredRequests.newlyUnanswered(at: $0).count }.reduce(0, +)
  }

  /// Counts hanging requests for canary analysis. Otherwise a hung version goes unnoticed if callers have no timeout.
  public func countUnansweredForReleases() async {
    _ = await collect { for exchange in UnansweredRequests.newlyUnanswered(at: $0) { exchange.countWaitForRelease() } }
  }

  /// Calls `done` once every worker's event loop has run. It uses no task, so a busy thread pool cannot delay it.
  public func afterEachWorkersTurn(_ done: @escaping @Sendable () -> Void) {
    let left = Atomic<Int>(workers.count)
    for worker in workers {
      worker.loop.post { if left.subtract(1, ordering: .acquiringAndReleasing).newValue == 0 { done() } }
    }
  }

  public func openConnections() async -> Int {
    await collect { $0.connections.count }.reduce(0, +)
  }

  /// Makes the workers count in exponential buckets, too, which costs each request a little.
  public func countNativeBuckets() async { _ = await observe { $0.telemetry.countNativeBuckets() } }

  /// Counts since the start. Workers hand out copies that share their storage, and go on at once.
  public func statistics() async -> ProxyStatistics {
    let exports = await observe { $0.exports.statuses }
    let parts = await observe { worker in
      let underWay = worker.connections.all.reduce(0) { $0 + $1.requestsUnderWay }
      return (
        counters: worker.counters, connections: worker.connections.count, underWay: underWay,
        reading: worker.telemetry.metrics.reading, dryRuns: worker.policyCounts.dryRunMetrics,
        limits: worker.rateLimiter.counts.metrics,
        features: Self.featureMetrics(of: worker)
      )
    }
    var statistics = ProxyStatistics()
    for part in parts {
      statistics.counters.add(part.counters)
      statistics.connectionsByWorker.append(part.connections)
      statistics.requestsUnderWay += part.underWay
      statistics.readings.append(part.reading)
      statistics.dryRuns.append(part.dryRuns)
      statistics.rateLimits.append(part.limits)
      statistics.features.append(part.features)
    }
    statistics.exports = ExportStatus.sums(exports.joined())
    statistics.filters = filterStores.metrics
    return statistics
  }

  /// Each worker's counts of UDP, error pages, compression and logins, without the cost of all `statistics`.
  public func featureMetrics() async -> [[MetricFamily]] { await observe { Self.featureMetrics(of: $0) } }

  private static func featureMetrics(of worker: Worker) -> [MetricFamily] {
    UDPTally.metrics(of: worker.listeners.udpTallies) + worker.policyCounts.responses.metrics + worker.admission.loginMetrics
  }

  /// The calls to workloads and gateways of this node.
  public func recordedCalls() async -> CallReport {
    let workers = await collect { (calls: $0.calls.withOpenConnections, reading: $0.telemetry.metrics.reading) }
    let (serving, earlier) = book.withLock { ($0.serving, $0.earlierCalls) }
    return CallReport(
      of: workers.map { ($0.calls, $0.reading.flowLabels) },
      after: earlier ?? CallReport(since: startedMilliseconds, calls: []), now: EventLoop.monotonicNow(),
      milliseconds: wallClockMilliseconds(), serving)
  }

  /// Adds the calls that the node's previous process has recorded.
  public func continueRecord(of earlier: CallReport) { book.withLock { $0.earlierCalls = earlier } }

  /// The calls that each worker has refused since the last time.
  public func takeRefusals() async -> [RefusalCounts] { await observe { $0.policyCounts.takeRefusals() } }

  /// The calls that each worker has counted since the last time.
  public func takeCalls() async -> [WorkerCalls] { await observe { WorkerCalls(takenFrom: $0) } }

  /// What the workers serve.
  public var snapshot: MeshSnapshot? { book.withLock { $0.serving?.snapshot } }

  /// Endpoints that outlier detection keeps requests from.
  public func ejectedEndpoints() -> [(service: Service, endpoint: Endpoint, node: NodeName?)] {
    guard let serving = book.withLock({ $0.serving }) else { return [] }
    return serving.snapshot.clusters.indices.flatMap { index -> [(service: Service, endpoint: Endpoint, node: NodeName?)] in
      guard let entry = serving.loads.known(index), entry.hasEjected else { return [] }
      let cluster = serving.snapshot.clusters.peek(index)
      guard let service = cluster.service.map({ serving.snapshot.services[$0] }) else { return [] }
      return entry.ejected(of: cluster).map { (service, $0, $0.workload.map { serving.snapshot.workloads[$0].node }) }
    }
  }

  /// Queries the retained records of completed requests.
  public func pastRequests(_ question: PastRequestQuestion) async -> PastRequestReport {
    PastRequestReport(await observe { $0.kept.store.latest(question) }, limit: question.limit)
  }

  /// The requests to these services that failed or were slow since a moment, in microseconds since 1970.
  public func sample(of services: Set<String>, since microseconds: UInt64) async -> [SampledRequest] {
    Array(await observe { $0.kept.store.sample(of: services, since: microseconds) }.joined())
  }

  /// What this node has kept of the requests with these ids.
  public func outlines(of ids: Set<String>) async -> [PastRequest] {
    Array(await observe { $0.kept.store.outlines(of: ids) }.joined().prefix(PastRequestLimits.outlinesMax))
  }

  /// The requests seen since the tap was last polled.
  public func tap(_ question: TapQuestion) async -> TapReport {
    TapReport(await collect { $0.kept.look(question, at: $0.loop.now) })
  }

  /// How dry-run policies would have decided since the start.
  public func dryRunCounts() async -> [DryRunCount] {
    var sums: [DryRunMetrics.Policy: DryRunCount] = [:]
    for (policy, count) in await collect({ $0.policyCounts.dryRunMetrics.ofPolicies }).joined() {
      let nothing = DryRunCount(namespace: policy.namespace, name: policy.name, action: policy.action)
      sums[policy, default: nothing].add(count)
    }
    return Array(sums.values)
  }

  // MARK: Workers

  public var loops: [EventLoop] { workers.map(\.loop) }

  /// Whether any worker is stalled, for whatever reason. Each must respond on its own thread.
  public func isStalled() async -> Bool { await observe { _ in true }.isEmpty }

  public var shortages: [ShortageReport] { overload.reports(at: EventLoop.monotonicNow()) }
  /// Whether no file descriptor is left for a new client, and none can be freed.
  public var isOutOfFiles: Bool { overload.isOutOfFiles(at: EventLoop.monotonicNow()) }
  public var isNearMemoryLimit: Bool { overload.level > .normal }

  private func onEachWorker(_ body: @escaping @Sendable (Worker) -> Void) async {
    _ = await collect { body($0) }
  }

  /// Runs `body` on all workers concurrently, and returns the results.
  private func collect<Result: Sendable>(_ body: @escaping @Sendable (Worker) -> Result) async -> [Result] {
    await withCheckedContinuation { ask(body, into: WorkerAnswers(of: workers.count, for: $0)) }
  }

  /// Like `collect`, but returns nothing while a worker is stalled, so that `status`, `top` and metrics still respond.
  private func observe<Result: Sendable>(_ body: @escaping @Sendable (Worker) -> Result) async -> [Result] {
    guard overdueQuestions.load(ordering: .relaxed) == 0 else { return [] }
    return await withCheckedContinuation { continuation in
      let answers = WorkerAnswers(of: workers.count, for: continuation)
      ask(body, into: answers)
      Task {
        for _ in 0..<ProxyLimits.stallLooks where answers.isAwaited {
          try? await Task.sleep(for: ProxyLimits.stallLookInterval)
        }
        answers.giveUp { overdueQuestions.add(1, ordering: .relaxed) }
      }
    }
  }

  private func ask<Result: Sendable>(_ body: @escaping @Sendable (Worker) -> Result, into answers: WorkerAnswers<Result>) {
    for (index, worker) in workers.enumerated() {
      worker.loop.post {
        let completesOverdueQuestion = answers.add(body(worker.value), of: index)
        if completesOverdueQuestion { self.overdueQuestions.subtract(1, ordering: .relaxed) }
      }
    }
  }

  private static func on<Result: Sendable>(
    _ worker: LoopBound<Worker>, _ body: @escaping @Sendable (Worker) -> Result
  ) async -> Result {
    await withCheckedContinuation { continuation in
      worker.loop.post { continuation.resume(returning: body(worker.value)) }
    }
  }
}
