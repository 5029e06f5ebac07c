import Dispatch
import Glibc
import Synchronization

public struct WasmError: Error, CustomStringConvertible {
  public let description: String

  public init(_ text: String) { description = String(text.prefix(WasmLimits.errorLength)) }

  /// The module has used up its instructions or its time. The numbers of traps differ between versions; their texts do not.
  public var isOverrun: Bool { description.contains("all fuel consumed") || description.contains("wasm trap: interrupt") }
}

/// The process's Wasmtime engine. It is loaded when the first module needs it, and stays.
public final class Wasmtime: @unchecked Sendable {
  private static let directory = "/usr/local/lib/mesh-node"
  static let advice = "install it on every node: sudo python3 -m pip install --target \(directory) wasmtime==51.0.0"
  private static let usualPaths =
    ["x86_64", "aarch64"].map { "\(directory)/wasmtime/linux-\($0)/_libwasmtime.so" } + ["libwasmtime.so"]
  private static let process = Mutex<(path: String?, loaded: Wasmtime?)>((nil, nil))

  let api: WasmtimeAPI
  let engine: OpaquePointer
  private let clock = Mutex((instances: 0, isRunning: false))

  /// Names the library's file, instead of the usual places.
  public static func use(library path: String?) { process.withLock { $0.path = path } }

  public static func load() throws(WasmError) -> Wasmtime {
    try process.withLock { process throws(WasmError) in
      if let loaded = process.loaded { return loaded }
      for path in process.path.map({ [$0] }) ?? usualPaths {
        guard let library = dlopen(path, RTLD_NOW | RTLD_LOCAL) else { continue }
        let loaded = Wasmtime(try WasmtimeAPI(library))
        process.loaded = loaded
        return loaded
      }
      guard let path = process.path else { throw WasmError("WebAssembly plug-ins need Wasmtime; \(advice)") }
      throw WasmError("wasmtimeLibrary of the cluster file, \(path), cannot be loaded; correct it, or remove it and \(advice)")
    }
  }

  private init(_ api: WasmtimeAPI) {
    self.api = api
    let config = api.configNew()
    api.configConsumeFuel(config, true)
    api.configEpochs(config, true)
    // A thread that waits cannot be interrupted.
    api.configThreads(config, false)
    // The C API cannot describe the types of these proposals.
    api.configGC(config, false)
    api.configFunctionReferences(config, false)
    api.configExceptions(config, false)
    engine = api.engineNew(config)
  }

  /// The epoch advances only while there are instances.
  func countInstances(_ change: Int) {
    let starts = clock.withLock { clock in
      clock.instances += change
      return !exchange(&clock.isRunning, with: true)
    }
    if starts { scheduleEpoch() }
  }

  private func scheduleEpoch() {
    DispatchQueue.global(qos: .userInteractive).asyncAfter(deadline: .now() + .milliseconds(WasmLimits.epochMilliseconds)) {
      [self] in
      api.engineIncrementEpoch(engine)
      let continues = clock.withLock { clock in
        clock.isRunning = clock.instances > 0
        return clock.isRunning
      }
      if continues { scheduleEpoch() }
    }
  }
}
