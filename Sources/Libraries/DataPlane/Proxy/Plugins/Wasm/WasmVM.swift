import Networking
import SnapshotModel
import Telemetry
import WebAssembly

/// One instance of a proxy-wasm module: its root context, and a context for each stream. Only jobs of `queue` call it.
final class WasmVM: FilterVM {
  static let rootContext: UInt32 = 1

  let plugin: WasmPlugin
  let instance: FilterInstance
  let queue: CallbackQueue
  let failStrategy: ExtensionFilter.FailStrategy
  private let charge: MemoryCharge
  /// nil once the VM has failed or ended.
  private(set) var guest: WasmInstance?
  private(set) var allocator: WasmInstance.Function?
  private var callbacks: [WasmInstance.Function?] = []
  /// ABI 0.1.0, in which a plug-in that has paused at headers still gets the body.
  private(set) var isFirstABI = false
  private(set) var writesBuffers = false
  private(set) var streams: [UInt32: WasmFilter] = [:]
  private var lastID = rootContext
  /// Contexts that have ended and have yet to call `proxy_done`.
  private var lingering: Set<UInt32> = []
  private var isRetired = false
  private var timer = TimerToken.none

  /// The context that host functions act on.
  var effectiveContext = rootContext
  var calls: [UInt32: FilterCall] = [:]
  /// The result of a call, during its callback.
  var callResponse: FilterCall.Response?
  var callStatus: (code: UInt32, message: [UInt8]) = (0, [])
  /// The result of a DNS lookup, available during its callback.
  var callData: [UInt8] = []
  var lookups = 0
  var expressions: [UInt32: AttributeExpression] = [:]
  var rootProperties = StreamProperties()
  /// The allocator is running.
  var isAllocating = false

  init(
    _ module: WasmModule, _ plugin: WasmPlugin, _ failStrategy: ExtensionFilter.FailStrategy, _ instance: FilterInstance,
    _ queue: CallbackQueue
  ) throws {
    self.plugin = plugin
    self.failStrategy = failStrategy
    self.instance = instance
    self.queue = queue
    charge = instance.makeCharge()
    queue.allow(FilterLimits.start.time)
    do {
      let mayGoOn = { [unowned self] in fitsMemory && queue.awaitSlice() }
      let guest = try WasmInstance(module, instructions: FilterLimits.start.instructions, mayGoOn: mayGoOn) {
        space, name in
        if name == "proxy_set_buffer_bytes" { writesBuffers = true }
        return hostFunction(space, name)
      }
      self.guest = guest
      try findExports(guest)
      try start(guest)
      // The `catch` below replaces this empty error with the charge's refusal.
      guard fitsMemory else { throw WasmError("") }
    } catch {
      shutDown()
      throw charge.refusal.map { WasmError($0) } ?? error
    }
  }

  private var fitsMemory: Bool { charge.allows(guest?.memoryBytes ?? 0) }

  private func findExports(_ guest: WasmInstance) throws {
    guard let version = try ["0_2_1", "0_2_0", "0_1_0"].first(where: { try guest.function("proxy_abi_version_\($0)") != nil })
    else {
      throw WasmError("the module exports no proxy_abi_version_0_2_1, 0_2_0 or 0_1_0; build it with a proxy-wasm SDK")
    }
    isFirstABI = version == "0_1_0"
    allocator = try guest.function("malloc") ?? guest.function("proxy_on_memory_allocate")
    callbacks = try WasmCallback.allCases.map { try guest.function($0.exportName) }
  }

  private func start(_ guest: WasmInstance) throws {
    for name in try guest.function("_initialize") != nil ? ["_initialize", "main"] : ["_start"] {
      if let function = try guest.function(name) { _ = try guest.call(function) }
    }
    for (step, argument) in [
      (WasmCallback.contextCreate, 0), (.vmStart, plugin.vmConfiguration.count), (.configure, plugin.configuration.count),
    ] {
      guard let function = callbacks[step.rawValue] else { continue }
      if try guest.call(function, Self.rootContext, UInt32(argument)) == 0, step != .contextCreate {
        throw WasmError("\(step.exportName) returned false; check pluginConfig, pluginName and the node's log")
      }
    }
  }

  /// nil when the module has no such callback, or has failed.
  @discardableResult
  func call(_ callback: WasmCallback, _ context: UInt32, _ a: Int = 0, _ b: Int = 0, _ c: Int = 0, _ d: Int = 0) -> UInt32? {
    guard let guest, let function = callbacks[callback.rawValue] else { return nil }
    effectiveContext = context
    queue.allow(FilterLimits.callback.time)
    guest.allow(instructions: FilterLimits.callback.instructions)
    var reason = ""
    do throws(WasmError) {
      let result = try guest.call(function, context, UInt32(a), UInt32(b), UInt32(c), UInt32(d))
      if fitsMemory { return result }
    } catch { reason = "\(callback.exportName): \(error)" }
    shutDown()
    instance.failed(self, charge.refusal ?? reason)
    return nil
  }

  // MARK: Contexts

  func makeFilter() -> StreamFilter {
    let filter = WasmFilter(self, id: nextID())
    streams[filter.id] = filter
    return filter
  }

  /// Allocates an ID for a context, a call or an expression.
  func nextID() -> UInt32 {
    repeat {
      lastID &+= 1
    } while lastID <= Self.rootContext || hasContext(lastID) || calls[lastID] != nil || expressions[lastID] != nil
    return lastID
  }

  func hasContext(_ id: UInt32) -> Bool { id == Self.rootContext || streams[id] != nil || lingering.contains(id) }

  /// Deletes a context, or lets it linger until the module calls `proxy_done`. The VM shuts down with its root context.
  ///
  /// - Parameter isDone: the result of `proxy_on_done`; nil when the module has never heard of the context.
  func end(_ id: UInt32, isDone: Bool?) {
    if isDone == false, lingering.count < FilterLimits.calls {
      lingering.insert(id)
    } else if isDone != nil {
      call(.delete, id)
    }
    streams[id] = nil
    if id != Self.rootContext {
      endIfUnused()
    } else if !lingering.contains(id) {
      shutDown()
    }
  }

  /// `proxy_done`.
  func finishEffectiveContext() throws {
    guard let id = lingering.remove(effectiveContext) else { throw WasmStatus.notFound }
    queue.run { [self] in end(id, isDone: true) }
  }

  func setTickPeriod(_ milliseconds: UInt32) {
    instance.worker.loop.cancel(exchange(&timer, with: .none))
    guard milliseconds > 0 else { return }
    timer = instance.worker.loop.schedule(after: .milliseconds(milliseconds)) { [self] in
      queue.run { [self, fired = timer] in
        guard fired == timer else { return }
        setTickPeriod(milliseconds)
        call(.tick, Self.rootContext)
      }
    }
  }

  // MARK: The end

  func retire() {
    queue.run { [self] in
      isRetired = true
      endIfUnused()
    }
  }

  private func endIfUnused() {
    guard isRetired, streams.isEmpty else { return }
    // Clear the flag, so that the root context is ended only once.
    isRetired = false
    end(Self.rootContext, isDone: call(.done, Self.rootContext) != 0)
    if guest != nil { instance.worker.loop.schedule(after: FilterLimits.closeWait) { [self] in queue.run(shutDown) } }
  }

  private func shutDown() {
    guest = nil
    charge.release()
    setTickPeriod(0)
    for call in exchange(&calls, with: [:]).values { call.cancel() }
    for stream in streams.values { stream.fail(failStrategy, with: .filterFailed) }
  }
}
