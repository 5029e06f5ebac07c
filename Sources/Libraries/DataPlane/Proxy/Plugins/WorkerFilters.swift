import Networking
import SnapshotModel
import Telemetry
import WebAssembly

/// The modules that are compiled, or have failed. Those that are missing are still being loaded.
public typealias LoadedModules = [ModuleSource: Result<WasmModule, WasmError>]

/// One worker's instances of all filters.
final class WorkerFilters: TurnHandler {
  private unowned let worker: Worker
  private(set) var instances: [FilterInstance.Key: FilterInstance] = [:]
  private(set) lazy var fibers = Fibers(on: worker.loop)
  private(set) var modules = LoadedModules()
  private var deferred: [() -> Void] = []
  private var attributes: [String: AttributeExpression?] = [:]

  init(of worker: Worker) { self.worker = worker }

  func use(_ modules: LoadedModules) {
    self.modules = modules
    install(worker.state)
  }

  func install(_ state: ServingState) {
    var old = exchange(&instances, with: [:])
    for (local, filters) in (state.filters?.byWorkload ?? []).enumerated() {
      let facts = state.snapshot.workloads[state.snapshot.localWorkloads[local].workload]
      for entry in filters {
        let binding = entry.binding
        let key = entry.key
        let instance = old.removeValue(forKey: key) ?? FilterInstance(key, binding.filter, of: facts, on: worker)
        instances[key] = instance
        instance.update(binding.filter)
      }
    }
    for instance in old.values { instance.remove() }
  }

  func shutDown() { for instance in exchange(&instances, with: [:]).values { instance.remove() } }

  func makeFilter(_ key: FilterInstance.Key) -> StreamFilter {
    if let instance = instances[key] { return instance.makeFilter() }
    // Since the stream began, either the filter was deleted or its workload has left.
    return UnavailableFilter(worker.state.localWorkload(key: key.workload) == nil ? .close : .open, .filterFailed)
  }

  /// nil when there is no such attribute.
  func attribute(_ name: String) -> AttributeExpression? {
    if let known = attributes[name] { return known }
    if attributes.count >= FilterLimits.cachedAttributes { attributes = [:] }
    let compiled = try? AttributeExpression(name)
    attributes[name] = .some(compiled)
    return compiled
  }

  /// Runs an action at the end of the event loop iteration, when no VM is running.
  func later(_ action: @escaping () -> Void) {
    if deferred.isEmpty { worker.loop.atEndOfTurn(self) }
    deferred.append(action)
  }

  func turnEnded() { for action in exchange(&deferred, with: []) { action() } }
}
