/// A running module with its own memory. Confined to one thread.
public final class WasmInstance {
  /// A host function that the module imports. A thrown error becomes a Wasm trap.
  public typealias HostFunction = (Arguments) throws -> UInt32

  /// The arguments of a host function. Those that the module has not declared are 0.
  public struct Arguments {
    fileprivate let values: UnsafeMutableRawPointer
    fileprivate let count: Int

    /// The upper half of a 32-bit argument is undefined.
    public subscript(index: Int) -> UInt64 {
      index < count ? values.loadUnaligned(fromByteOffset: index * WasmtimeAPI.valueBytes, as: UInt64.self) : 0
    }
  }

  /// An export; valid as long as its instance.
  public struct Function {
    fileprivate let handle: UnsafeRawPointer
    fileprivate let hasResult: Bool
  }

  private final class Import {
    let api: WasmtimeAPI
    let body: HostFunction
    let signature: (parameters: Int, hasResult: Bool)

    init(_ api: WasmtimeAPI, _ signature: (parameters: Int, hasResult: Bool), _ body: @escaping HostFunction) {
      self.api = api
      self.signature = signature
      self.body = body
    }

    func call(_ values: UnsafeMutableRawPointer) -> OpaquePointer? {
      do {
        let result = try body(Arguments(values: values, count: signature.parameters))
        if signature.hasResult { values.storeBytes(of: UInt64(result), as: UInt64.self) }
        return nil
      } catch {
        let text = "\(error)"
        return api.trapNew(text, text.utf8.count)
      }
    }
  }

  private enum ExternKind: UInt8 {
    case function = 0
    case memory = 3
  }
  /// A buffer size that fits `wasmtime_extern_t` and `wasmtime_instance_t`, whose layouts vary between versions.
  private static let externBytes = 64
  private static let externValueOffset = 8

  private let module: WasmModule
  private let mayGoOn: () -> Bool
  private let api: WasmtimeAPI
  private let store: OpaquePointer
  private let context: OpaquePointer
  private let instance = UnsafeMutableRawPointer.allocate(byteCount: externBytes, alignment: 16)
  private var externs: [UnsafeMutableRawPointer] = []
  private var imports: [Import] = []
  private var exportedMemory: UnsafeRawPointer?

  /// - Parameters:
  ///   - mayGoOn: is called once per epoch after a call has run for a whole epoch. Returning false aborts the call.
  ///   - resolve: the host function for an import's module and name.
  public init(
    _ module: WasmModule, instructions: UInt64, mayGoOn: @escaping () -> Bool, resolve: (String, String) -> HostFunction?
  ) throws(WasmError) {
    self.module = module
    self.mayGoOn = mayGoOn
    api = module.runtime.api
    store = api.storeNew(module.runtime.engine, nil, nil)
    context = api.storeContext(store)
    let interruption: WasmtimeAPI.EpochCallback = { _, environment, epochs, _ in
      epochs.pointee = 1
      return Unmanaged<WasmInstance>.fromOpaque(environment).takeUnretainedValue().interrupted()
    }
    api.setEpochCallback(store, interruption, Unmanaged.passUnretained(self).toOpaque(), nil)
    api.storeLimiter(store, WasmLimits.memoryBytes, WasmLimits.tableElements, 1, WasmLimits.tables, 1)
    let linker = api.linkerNew(module.runtime.engine)
    defer { api.linkerDelete(linker) }
    api.linkerAllowShadowing(linker, true)
    try defineImports(in: linker, resolve)
    allow(instructions: instructions)
    var trap: OpaquePointer?
    let error = api.linkerInstantiate(linker, context, module.handle, instance, &trap)
    try api.check(error, trap: trap)
    exportedMemory = export("memory", .memory)
  }

  deinit {
    api.storeDelete(store)
    instance.deallocate()
    for extern in externs { extern.deallocate() }
  }

  private func interrupted() -> OpaquePointer? {
    guard mayGoOn() else { return api.errorNew(WasmError.timeLimit) }
    module.runtime.keepCounting()
    return nil
  }

  private func defineImports(in linker: OpaquePointer, _ resolve: (String, String) -> HostFunction?) throws(WasmError) {
    var all = WasmtimeAPI.Vector()
    api.moduleImports(module.handle, &all)
    defer { api.importsDelete(&all) }
    let callback: WasmtimeAPI.Callback = { environment, _, values, _ in
      Unmanaged<Import>.fromOpaque(environment).takeUnretainedValue().call(values)
    }
    for item in all.handles {
      let space = api.importModule(item).load(as: WasmtimeAPI.Vector.self).text
      let name = api.importName(item).load(as: WasmtimeAPI.Vector.self).text
      guard let type = api.asFunctionType(api.importType(item)), let body = resolve(space, name),
        let signature = api.signature(type)
      else { throw WasmError("the module imports \(space).\(name), which this host does not provide") }
      let entry = Import(api, signature, body)
      imports.append(entry)
      let environment = Unmanaged.passUnretained(entry).toOpaque()
      try api.check(api.linkerDefine(linker, space, space.utf8.count, name, name.utf8.count, type, callback, environment, nil))
    }
  }

  private func export(_ name: String, _ kind: ExternKind) -> UnsafeRawPointer? {
    let extern = UnsafeMutableRawPointer.allocate(byteCount: Self.externBytes, alignment: 16)
    externs.append(extern)
    guard api.instanceExport(context, instance, name, name.utf8.count, extern), extern.load(as: UInt8.self) == kind.rawValue
    else { return nil }
    return UnsafeRawPointer(extern + Self.externValueOffset)
  }

  /// nil when the module exports no such function.
  public func function(_ name: String) throws(WasmError) -> Function? {
    guard let handle = export(name, .function) else { return nil }
    let type = api.functionType(context, handle)
    defer { api.functionTypeDelete(type) }
    guard let signature = api.signature(type), signature.parameters <= WasmLimits.parameters else {
      throw WasmError("the export \(name) has an unexpected signature")
    }
    return Function(handle: handle, hasResult: signature.hasResult)
  }

  /// Sets the budget for the calls that follow.
  public func allow(instructions: UInt64) {
    // This fails only if the engine has fuel metering disabled.
    _ = api.setFuel(context, instructions)
    // Allow two epochs, because the current one may be about to end.
    api.setEpochDeadline(context, 2)
    module.runtime.keepCounting()
  }

  /// Arguments that the function does not take are left out. Returns nil when it has no result.
  public func call(
    _ function: Function, _ a: UInt32 = 0, _ b: UInt32 = 0, _ c: UInt32 = 0, _ d: UInt32 = 0, _ e: UInt32 = 0
  ) throws(WasmError) -> UInt32? {
    // Each value takes 16 bytes, and the result overwrites the first argument.
    func raw(_ value: UInt32) -> (UInt64, UInt64) { (UInt64(value), 0) }
    var values = (raw(a), raw(b), raw(c), raw(d), raw(e))
    var trap: OpaquePointer?
    let error = api.functionCall(context, function.handle, &values, WasmLimits.parameters, &trap)
    try api.check(error, trap: trap)
    return function.hasResult ? UInt32(truncatingIfNeeded: values.0.0) : nil
  }

  public var memoryBytes: Int { exportedMemory.map { api.memorySize(context, $0) } ?? 0 }

  /// A range of the module's memory, valid until the next call; nil when it is out of bounds.
  public func memory(at address: UInt32, count: Int) -> UnsafeMutableRawBufferPointer? {
    guard let exportedMemory, Int(address) + count <= api.memorySize(context, exportedMemory),
      let base = api.memoryData(context, exportedMemory)
    else { return nil }
    return UnsafeMutableRawBufferPointer(start: base + Int(address), count: count)
  }
}
