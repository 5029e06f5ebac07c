import Networking
import Primitives
import SnapshotModel
import Traffic
import WebAssembly

/// A running plug-in or script.
protocol FilterVM: AnyObject {
  func makeFilter() -> StreamFilter
  /// Stops giving the VM new streams. It ends with its last one.
  func retire()
}

/// One filter of one workload on one worker: starts its VM, and replaces it when the definition changes or the VM fails.
final class FilterInstance {
  struct Key: Hashable {
    /// `WorkloadFacts.key`.
    let workload: String
    let filter: String
    /// Precomputed, because every stream looks up its filters.
    private let hash: Int

    init(workload: String, filter: String) {
      self.workload = workload
      self.filter = filter
      hash = [workload, filter].hashValue
    }

    func hash(into hasher: inout Hasher) { hasher.combine(hash) }
  }

  /// The log levels, with their proxy-wasm ABI values.
  enum LogLevel: UInt32 { case trace, debug, info, warning, error, critical }

  private enum State {
    case loading
    case starting(CallbackQueue)
    case running(any FilterVM)
    case notLoaded
    case failed(String, reloadsAt: Instant)
  }

  let key: Key
  let workload: WorkloadFacts
  let worker: Worker
  let store: FilterStore
  private var definition: ExtensionFilter
  private var state = State.loading
  /// Whether the current definition has yet to be started. The previous definition's VM serves until then.
  private var isOutdated = true
  private var reloadBackoff = FilterLimits.reloadBackoff
  private var startedAt = Instant.zero
  private var lastFailure: (reason: String, at: Instant)?
  private let crashLabel: CrashLabel
  private var logWindow = (start: Instant.zero, lines: 0)
  var waiting: [ObjectIdentifier: LoadingFilter] = [:]
  var calls: [ObjectIdentifier: FilterCall] = [:]
  /// The bytes that the filter's pending calls hold.
  var callBytes = 0

  init(_ key: Key, _ definition: ExtensionFilter, of workload: WorkloadFacts, on worker: Worker) {
    self.key = key
    self.definition = definition
    self.workload = workload
    self.worker = worker
    store = worker.shared.filterStores.store(of: workload)
    crashLabel = CrashLabel(key.filter)
  }

  /// The filter's current failure, as shown in the node's status.
  var problem: String? {
    if case .failed(let reason, _) = state { return "\(title) has failed: \(reason)" }
    guard let lastFailure, worker.loop.now - lastFailure.at < FilterLimits.failureShown else { return nil }
    return "\(title) fails for some requests: \(lastFailure.reason)"
  }

  private var title: String { "\(key.filter) at \(workload.namespace)/\(workload.name)" }

  func update(_ new: ExtensionFilter) {
    if new != definition {
      definition = new
      isOutdated = true
      reloadBackoff = FilterLimits.reloadBackoff
      lastFailure = nil
      if case .running = state {} else { state = .loading }
    }
    if isOutdated { start() }
  }

  func makeCharge() -> MemoryCharge { MemoryCharge(in: definition.namespace, on: worker) }

  func remove() { enter(.notLoaded) }

  func makeFilter() -> StreamFilter {
    if case .processor(let processor) = definition.code { return ProcessorFilter(processor, definition.failStrategy, self) }
    if case .failed(_, let time) = state, worker.loop.now >= time { start() }
    switch state {
    case .running(let machine): return machine.makeFilter()
    case .starting: return LoadingFilter(self, definition.failStrategy)
    case .loading where definition.failStrategy != .open: return LoadingFilter(self, definition.failStrategy)
    case .loading, .notLoaded: return UnavailableFilter(definition.failStrategy, .filterNotLoaded)
    case .failed: return UnavailableFilter(definition.failStrategy, .filterFailed)
    }
  }

  /// Starts a VM for the current definition. While a plug-in's module is still being fetched, the instance stays outdated, so
  /// the next `update` tries again. An external processor needs no VM.
  private func start() {
    startedAt = worker.loop.now
    if let reason = definition.withholding { return enter(.failed(reason, reloadsAt: .distantFuture)) }
    switch definition.code {
    case .processor: enter(.notLoaded)
    case .lua(let source): start { [self, environment = definition.environment] in try LuaVM(source, environment, self, $0) }
    case .wasm(let plugin):
      guard let loaded = worker.filters.modules[plugin.module] else { return }
      guard case .success(let module) = loaded else { return enter(.notLoaded) }
      start { [self, strategy = definition.failStrategy] in try WasmVM(module, plugin, strategy, self, $0) }
    }
    isOutdated = false
  }

  private func start(_ make: @escaping (CallbackQueue) throws -> any FilterVM) {
    let queue = CallbackQueue(worker.filters.fibers, label: crashLabel)
    enter(.starting(queue))
    queue.run { [self] in
      // A start may take many time slices, during which another definition may replace this one.
      var isWanted: Bool { if case .starting(let current) = state { current === queue } else { false } }
      do {
        let machine = try make(queue)
        if isWanted { enter(.running(machine)) } else { machine.retire() }
      } catch {
        let isOverrun = (error as? WasmError)?.isOverrun ?? (error as? LuaError)?.isOverrun ?? false
        if isWanted { fail("\(error)", pause: isOverrun ? FilterLimits.overrunStartPause : nil) }
      }
    }
  }

  private func enter(_ new: State) {
    if case .running(let machine) = exchange(&state, with: new) { machine.retire() }
    for filter in waiting.values { worker.filters.later(filter.loaded) }
  }

  func failed(_ machine: any FilterVM, _ reason: String) {
    if case .running(let current) = state, current === machine { fail(reason) }
  }

  private func fail(_ reason: String, pause: Duration? = nil) {
    let now = EventLoop.monotonicNow()
    if now - startedAt > reloadBackoff.limit { reloadBackoff.reset() }
    let delay = reloadBackoff.next()
    let time = definition.failStrategy == .reload ? now + (pause ?? delay) : .distantFuture
    enter(.failed(Self.printable(reason), reloadsAt: time))
    report(failure: reason)
  }

  private static func printable(_ text: String) -> String {
    String(String.UnicodeScalarView(text.unicodeScalars.filter { !$0.steersTerminals }))
  }

  func report(failure reason: String) {
    store.countFailure(of: key.filter)
    let shown = String(decoding: reason.utf8.prefix(FilterLimits.nameBytes), as: UTF8.self)
    lastFailure = (Self.printable(shown), worker.loop.now)
    log(.error, "failed: \(reason)".utf8)
  }

  func log(_ level: LogLevel, _ text: some Collection<UInt8>) {
    guard level.rawValue >= LogLevel.info.rawValue else { return }
    if worker.loop.now - logWindow.start >= .seconds(1) { logWindow = (worker.loop.now, 0) }
    logWindow.lines += 1
    guard logWindow.lines <= FilterLimits.logLinesPerSecond else { return }
    let suffix = logWindow.lines == FilterLimits.logLinesPerSecond ? " (further lines of this second are dropped)" : ""
    let line = String(decoding: text.prefix(FilterLimits.logLineBytes), as: UTF8.self)
    worker.state.options.filterLog?("\(title): \(line)\(suffix)", level != .info)
  }
}

/// Stands in for a filter that cannot run.
final class UnavailableFilter: StreamFilter {
  private let strategy: ExtensionFilter.FailStrategy
  private let refusal: Admission.Refusal

  init(_ strategy: ExtensionFilter.FailStrategy, _ refusal: Admission.Refusal) {
    self.strategy = strategy
    self.refusal = refusal
    super.init()
  }

  override func onHeaders(_ direction: FilterDirection, ends: Bool) { fail(strategy, with: refusal) }
}

/// Holds a stream until its filter's module is loaded and its VM has started.
final class LoadingFilter: StreamFilter {
  private let instance: FilterInstance
  private var timer = TimerToken.none

  fileprivate init(_ instance: FilterInstance, _ strategy: ExtensionFilter.FailStrategy) {
    self.instance = instance
    super.init()
    instance.waiting[ObjectIdentifier(self)] = self
    timer = instance.worker.loop.schedule(after: FilterLimits.loadWait) { [weak self] in
      self?.fail(strategy, with: .filterNotLoaded)
    }
  }

  fileprivate func loaded() {
    guard let chain, !chain.isRequestStopped, !isBypassed else { return }
    chain.replace(self, with: instance.worker.filters.makeFilter(instance.key))
  }

  override func onHeaders(_ direction: FilterDirection, ends: Bool) { if direction == .response { resume(direction) } }

  override func onClose() {
    instance.waiting[ObjectIdentifier(self)] = nil
    instance.worker.loop.cancel(timer)
  }
}
