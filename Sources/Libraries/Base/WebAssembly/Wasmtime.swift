import Dispatch
import Glibc
import Synchronization

public struct WasmError: Error, CustomStringConvertible {
  public let description: String

  public init(_ text: String) { description = String(text.prefix(WasmLimits.errorLength)) }

  /// Whether the module ran out of fuel or time. This matches the message, as trap codes vary between Wasmtime versions.
  public var isOverrun: Bool { description.contains("all fuel consumed") || description.contains(Self.timeLimit) }
  static let timeLimit = "the module exceeded its time limit"
}

/// The process's Wasmtime engine. It is loaded when the first module needs it, and stays.
public final class Wasmtime: @unchecked Sendable {
  public static let epoch = Duration.milliseconds(WasmLimits.epochMilliseconds)

  private static let directory = "/usr/local/lib/mesh-node"
  static let advice = "install it on every node: sudo python3 -m pip install --target \(directory) wasmtime==51.0.0"
  private static let usualPaths =
    ["x86_64", "aarch64"].map { "\(directory)/wasmtime/linux-\($0)/_libwasmtime.so" } + ["libwasmtime.so"]
  private static let process = Mutex<(path: String?, loaded: Wasmtime?)>((nil, nil))

  let api: WasmtimeAPI
  let engine: OpaquePointer
  private let epochsLeft = Atomic(0)
  private let wakeUp = DispatchSemaphore(value: 0)

  /// Sets the path of the Wasmtime library, overriding the default search locations.
  public static func use(library path: String?) { process.withLock { $0.path = path } }

  public static func load() throws(WasmError) -> Wasmtime {
    try process.withLock { process throws(WasmError) in
      if let loaded = process.loaded { return loaded }
      for path in process.path.map({ [$0] }) ?? usualPaths {
        guard let library = dlopen(path, RTLD_NOW | RTLD_LOCAL) else { continue }
        let loaded = try Wasmtime(WasmtimeAPI(library))
        process.loaded = loaded
        return loaded
      }
      guard let path = process.path else { throw WasmError("WebAssembly plug-ins need Wasmtime; \(advice)") }
      throw WasmError("wasmtimeLibrary of the cluster file, \(path), cannot be loaded; correct it, or remove it and \(advice)")
    }
  }

  private init(_ api: WasmtimeAPI) throws(WasmError) {
    self.api = api
    let config = api.configNew()
    api.configConsumeFuel(config, true)
    api.configEpochs(config, true)
    // Disable WebAssembly threads, because a module that is blocked in a wait cannot be interrupted.
    api.configThreads(config, false)
    // The C API cannot describe the types of these proposals.
    api.configGC(config, false)
    api.configFunctionReferences(config, false)
    api.configExceptions(config, false)
    engine = api.engineNew(config)
    var thread = pthread_t()
    let code = pthread_create(
      &thread, nil,
      { raw in
        if let raw { Unmanaged<Wasmtime>.fromOpaque(raw).takeUnretainedValue().countEpochs() }
        return nil
      }, Unmanaged.passRetained(self).toOpaque())
    guard code == 0 else { throw WasmError("no thread for Wasmtime's clock: \(String(cString: strerror(code)))") }
  }

  /// Keeps Wasmtime's epoch timer running. It ticks only while modules are executing.
  func keepCounting() {
    guard epochsLeft.load(ordering: .relaxed) != WasmLimits.idleEpochs else { return }
    if epochsLeft.exchange(WasmLimits.idleEpochs, ordering: .relaxed) == 0 { wakeUp.signal() }
  }

  /// Runs on the clock's thread. After each wake-up, it advances the epoch at a fixed interval until `epochsLeft` runs out.
  private func countEpochs() {
    while true {
      wakeUp.wait()
      repeat {
        _ = wakeUp.wait(timeout: .now() + .milliseconds(WasmLimits.epochMilliseconds))
        api.engineIncrementEpoch(engine)
      } while epochsLeft.subtract(1, ordering: .relaxed).newValue > 0
    }
  }
}
