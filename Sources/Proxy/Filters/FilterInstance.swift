import Primitives
import SnapshotModel
import Traffic
import Transport
import WebAssembly

/// A running plug-in or script.
protocol FilterVM: AnyObject {
  func makeFilter() -> StreamFilter
  /// It gets no new streams, and ends with its last one.
  func retire()
}

/// One filter of one workload on one worker: starts its VM, and replaces it when the definition changes or the VM fails.
final class FilterInstance {
  struct Key: Hashable {
    /// `WorkloadFacts.key`.
    let workload: String
    let filter: String
  }

  /// proxy-wasm's numbers.
  enum LogLevel: UInt32 { case trace, debug, info, warning, error, critical }

  private enum State {
    case loading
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
  /// The definition has not been started yet. The VM of the one before serves meanwhile.
  private var isOutdated = true
  private var reloadPause = FilterLimits.reloadPause.lowerBound
  private var startedAt = Instant.zero
  private var logWindow = (start: Instant.zero, lines: 0)
  var allowance = FilterAllowance()
  var waiting: [ObjectIdentifier: LoadingFilter] = [:]
  var calls: [ObjectIdentifier: FilterCall] = [:]
  /// The request bytes that those hold.
  var callBytes = 0

  init(_ key: Key, _ definition: ExtensionFilter, of workload: WorkloadFacts, on worker: Worker) {
    self.key = key
    self.definition = definition
    self.workload = workload
    self.worker = worker
    store = worker.filters.stores.store(of: workload)
  }

  /// For the node's status.
  var problem: String? { if case .failed(let reason, _) = state { "\(title) has failed: \(reason)" } else { nil } }

  private var title: String { "\(key.filter) at \(workload.namespace)/\(workload.name)" }

  func update(_ new: ExtensionFilter) {
    if new != definition {
      (definition, isOutdated, reloadPause) = (new, true, FilterLimits.reloadPause.lowerBound)
      allowance = FilterAllowance()
      if case .running = state {} else { state = .loading }
    }
    if isOutdated { start() }
  }

  func remove() { enter(.notLoaded) }

  func makeFilter() -> StreamFilter {
    if case .processor(let processor) = definition.code { return ProcessorFilter(processor, definition.failStrategy, self) }
    if case .failed(_, let time) = state, worker.loop.now >= time { start() }
    switch state {
    case .running(let machine): return machine.makeFilter()
    case .loading where definition.failStrategy != .open: return LoadingFilter(self)
    case .loading, .notLoaded: return UnavailableFilter(definition.failStrategy, .filterNotLoaded)
    case .failed: return UnavailableFilter(definition.failStrategy, .filterFailed)
    }
  }

  private func start() {
    startedAt = worker.loop.now
    do {
      switch definition.code {
      case .processor: enter(.notLoaded)
      case .lua(let source): enter(.running(try LuaVM(source, self)))
      case .wasm(let plugin):
        guard let loaded = worker.filters.modules[plugin.module] else { return }
        guard case .success(let module) = loaded else { return enter(.notLoaded) }
        enter(.running(try WasmVM(module, plugin, definition.failStrategy, self)))
      }
    } catch {
      // Starting has no smaller limit to go by.
      let isOverrun = (error as? WasmError)?.isOverrun ?? (error as? LuaError)?.isOverrun ?? false
      fail("\(error)", pause: isOverrun ? FilterLimits.restraint : nil)
    }
    isOutdated = false
  }

  private func enter(_ new: State) {
    if case .running(let machine) = exchange(&state, with: new) { machine.retire() }
    for filter in waiting.values { worker.filters.later(filter.loaded) }
  }

  func failed(_ machine: any FilterVM, _ reason: String, isOverrun: Bool) {
    guard case .running(let current) = state, current === machine else { return }
    fail(reason)
    // The VM of an earlier definition says nothing of the present one.
    guard isOverrun, !isOutdated else { return }
    allowance.overran(at: EventLoop.monotonicNow())
    let (key, definition) = (key, definition)
    for index in 0..<worker.workerCount where index != worker.index {
      guard let peer = worker.peer(index) else { continue }
      peer.loop.post { peer.value.filters.instances[key]?.overranElsewhere(definition, reason) }
    }
  }

  /// What has stalled one worker would stall the others. Streams under way finish in this worker's VM, restrained.
  private func overranElsewhere(_ overrun: ExtensionFilter, _ reason: String) {
    guard overrun == definition else { return }
    allowance.overran(at: EventLoop.monotonicNow())
    if case .running = state { stop(reason, pause: nil) }
  }

  private func fail(_ reason: String, pause: Duration? = nil) {
    stop(reason, pause: pause)
    report(failure: Self.printable(reason))
  }

  private func stop(_ reason: String, pause: Duration?) {
    let now = EventLoop.monotonicNow()
    if now - startedAt > FilterLimits.reloadPause.upperBound { reloadPause = FilterLimits.reloadPause.lowerBound }
    let time = definition.failStrategy == .reload ? now + (pause ?? reloadPause) : .distantFuture
    enter(.failed(Self.printable(reason), reloadsAt: time))
    reloadPause = min(reloadPause * 2, FilterLimits.reloadPause.upperBound)
  }

  private static func printable(_ text: String) -> String {
    String(String.UnicodeScalarView(text.unicodeScalars.filter { !$0.steersTerminals }))
  }

  func report(failure reason: String) {
    store.countFailure(of: key.filter)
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
  }

  override func onHeaders(_ direction: FilterDirection, ends: Bool) { fail(strategy, with: refusal) }
}

/// Holds a stream until its plug-in's module is loaded.
final class LoadingFilter: StreamFilter {
  private let instance: FilterInstance
  private var timer = TimerToken.none

  fileprivate init(_ instance: FilterInstance) {
    self.instance = instance
    super.init()
    instance.waiting[ObjectIdentifier(self)] = self
    timer = instance.worker.loop.schedule(after: FilterLimits.loadWait) { [weak self] in
      self?.fail(.close, with: .filterNotLoaded)
    }
  }

  fileprivate func loaded() {
    guard let chain, !chain.isRequestStopped else { return }
    chain.replace(self, with: instance.worker.filters.makeFilter(instance.key))
  }

  override func onHeaders(_ direction: FilterDirection, ends: Bool) { if direction == .response { resume(direction) } }

  override func onClose() {
    instance.waiting[ObjectIdentifier(self)] = nil
    instance.worker.loop.cancel(timer)
  }
}
