import Glibc

/// The functions of Wasmtime's C API. The library is opened at run time, so building needs neither it nor its headers.
final class WasmtimeAPI: @unchecked Sendable {
  typealias Handle = OpaquePointer
  typealias Output = UnsafeMutableRawPointer
  typealias HandleOutput = UnsafeMutablePointer<OpaquePointer?>
  /// `wasmtime_func_unchecked_callback_t`: environment, caller, values and their count; returns a trap.
  typealias Callback = @convention(c) (UnsafeRawPointer, Handle, Output, Int) -> Handle?
  /// Context, environment, the epochs until the next call, and whether to yield; returns an error.
  typealias EpochCallback = @convention(c) (Handle, UnsafeRawPointer, UnsafeMutablePointer<UInt64>, Output) -> Handle?

  /// `wasm_…_vec_t`.
  struct Vector {
    var count = 0
    var data: UnsafeRawPointer?

    var bytes: UnsafeRawBufferPointer { UnsafeRawBufferPointer(start: data, count: count) }
    var text: String { String(decoding: bytes, as: UTF8.self) }
    var handles: [Handle] { Array(UnsafeBufferPointer(start: data?.assumingMemoryBound(to: Handle.self), count: count)) }
  }

  /// The size of `wasmtime_val_raw_t`.
  static let valueBytes = 16

  let configNew: @convention(c) () -> Handle
  let configConsumeFuel: @convention(c) (Handle, Bool) -> Void
  let configEpochs: @convention(c) (Handle, Bool) -> Void
  let configThreads: @convention(c) (Handle, Bool) -> Void
  let configGC: @convention(c) (Handle, Bool) -> Void
  let configFunctionReferences: @convention(c) (Handle, Bool) -> Void
  let configExceptions: @convention(c) (Handle, Bool) -> Void
  let engineNew: @convention(c) (Handle) -> Handle
  let engineIncrementEpoch: @convention(c) (Handle) -> Void
  let errorNew: @convention(c) (UnsafePointer<CChar>) -> Handle
  let errorMessage: @convention(c) (Handle, Output) -> Void
  let errorDelete: @convention(c) (Handle) -> Void
  let trapNew: @convention(c) (UnsafePointer<CChar>, Int) -> Handle
  let trapMessage: @convention(c) (Handle, Output) -> Void
  let trapDelete: @convention(c) (Handle) -> Void
  let bytesDelete: @convention(c) (Output) -> Void
  let moduleNew: @convention(c) (Handle, UnsafePointer<UInt8>, Int, HandleOutput) -> Handle?
  let moduleSerialize: @convention(c) (Handle, Output) -> Handle?
  let moduleDeserializeFile: @convention(c) (Handle, UnsafePointer<CChar>, HandleOutput) -> Handle?
  let moduleImports: @convention(c) (Handle, Output) -> Void
  let moduleDelete: @convention(c) (Handle) -> Void
  let importsDelete: @convention(c) (Output) -> Void
  let importModule: @convention(c) (Handle) -> UnsafeRawPointer
  let importName: @convention(c) (Handle) -> UnsafeRawPointer
  let importType: @convention(c) (Handle) -> Handle
  let asFunctionType: @convention(c) (Handle) -> Handle?
  let functionTypeParameters: @convention(c) (Handle) -> UnsafeRawPointer
  let functionTypeResults: @convention(c) (Handle) -> UnsafeRawPointer
  let functionTypeDelete: @convention(c) (Handle) -> Void
  let valueTypeKind: @convention(c) (Handle) -> UInt8
  let storeNew: @convention(c) (Handle, Handle?, Handle?) -> Handle
  let storeContext: @convention(c) (Handle) -> Handle
  let storeLimiter: @convention(c) (Handle, Int64, Int64, Int64, Int64, Int64) -> Void
  let storeDelete: @convention(c) (Handle) -> Void
  let setFuel: @convention(c) (Handle, UInt64) -> Handle?
  let setEpochDeadline: @convention(c) (Handle, UInt64) -> Void
  let setEpochCallback: @convention(c) (Handle, EpochCallback, UnsafeRawPointer, Handle?) -> Void
  let linkerNew: @convention(c) (Handle) -> Handle
  let linkerAllowShadowing: @convention(c) (Handle, Bool) -> Void
  let linkerDefine:
    @convention(c) (Handle, UnsafePointer<CChar>, Int, UnsafePointer<CChar>, Int, Handle, Callback, UnsafeRawPointer, Handle?)
      -> Handle?
  let linkerInstantiate: @convention(c) (Handle, Handle, Handle, Output, HandleOutput) -> Handle?
  let linkerDelete: @convention(c) (Handle) -> Void
  let instanceExport: @convention(c) (Handle, UnsafeRawPointer, UnsafePointer<CChar>, Int, Output) -> Bool
  let functionType: @convention(c) (Handle, UnsafeRawPointer) -> Handle
  let functionCall: @convention(c) (Handle, UnsafeRawPointer, Output, Int, HandleOutput) -> Handle?
  let memoryData: @convention(c) (Handle, UnsafeRawPointer) -> UnsafeMutableRawPointer?
  let memorySize: @convention(c) (Handle, UnsafeRawPointer) -> Int

  init(_ library: UnsafeMutableRawPointer) throws(WasmError) {
    func find<Function>(_ name: String) throws(WasmError) -> Function {
      guard let symbol = dlsym(library, name) else {
        throw WasmError("the installed Wasmtime lacks \(name); \(Wasmtime.advice)")
      }
      return unsafeBitCast(symbol, to: Function.self)
    }
    configNew = try find("wasm_config_new")
    configConsumeFuel = try find("wasmtime_config_consume_fuel_set")
    configEpochs = try find("wasmtime_config_epoch_interruption_set")
    configThreads = try find("wasmtime_config_wasm_threads_set")
    configGC = try find("wasmtime_config_wasm_gc_set")
    configFunctionReferences = try find("wasmtime_config_wasm_function_references_set")
    configExceptions = try find("wasmtime_config_wasm_exceptions_set")
    engineNew = try find("wasm_engine_new_with_config")
    engineIncrementEpoch = try find("wasmtime_engine_increment_epoch")
    errorNew = try find("wasmtime_error_new")
    errorMessage = try find("wasmtime_error_message")
    errorDelete = try find("wasmtime_error_delete")
    trapNew = try find("wasmtime_trap_new")
    trapMessage = try find("wasm_trap_message")
    trapDelete = try find("wasm_trap_delete")
    bytesDelete = try find("wasm_byte_vec_delete")
    moduleNew = try find("wasmtime_module_new")
    moduleSerialize = try find("wasmtime_module_serialize")
    moduleDeserializeFile = try find("wasmtime_module_deserialize_file")
    moduleImports = try find("wasmtime_module_imports")
    moduleDelete = try find("wasmtime_module_delete")
    importsDelete = try find("wasm_importtype_vec_delete")
    importModule = try find("wasm_importtype_module")
    importName = try find("wasm_importtype_name")
    importType = try find("wasm_importtype_type")
    asFunctionType = try find("wasm_externtype_as_functype_const")
    functionTypeParameters = try find("wasm_functype_params")
    functionTypeResults = try find("wasm_functype_results")
    functionTypeDelete = try find("wasm_functype_delete")
    valueTypeKind = try find("wasm_valtype_kind")
    storeNew = try find("wasmtime_store_new")
    storeContext = try find("wasmtime_store_context")
    storeLimiter = try find("wasmtime_store_limiter")
    storeDelete = try find("wasmtime_store_delete")
    setFuel = try find("wasmtime_context_set_fuel")
    setEpochDeadline = try find("wasmtime_context_set_epoch_deadline")
    setEpochCallback = try find("wasmtime_store_epoch_deadline_callback")
    linkerNew = try find("wasmtime_linker_new")
    linkerAllowShadowing = try find("wasmtime_linker_allow_shadowing")
    linkerDefine = try find("wasmtime_linker_define_func_unchecked")
    linkerInstantiate = try find("wasmtime_linker_instantiate")
    linkerDelete = try find("wasmtime_linker_delete")
    instanceExport = try find("wasmtime_instance_export_get")
    functionType = try find("wasmtime_func_type")
    functionCall = try find("wasmtime_func_call_unchecked")
    memoryData = try find("wasmtime_memory_data")
    memorySize = try find("wasmtime_memory_data_size")
  }

  /// Throws the error or trap that a function has returned, and frees it.
  func check(_ error: Handle?, trap: Handle? = nil) throws(WasmError) {
    guard let failure = error ?? trap else { return }
    var message = Vector()
    (error != nil ? errorMessage : trapMessage)(failure, &message)
    (error != nil ? errorDelete : trapDelete)(failure)
    defer { bytesDelete(&message) }
    // Put the cause first: it follows the backtrace, and the message may be truncated.
    let parts = message.text.split(separator: "Caused by:").reversed()
    throw WasmError(parts.map { $0.split { $0.isWhitespace || $0 == "\0" }.joined(separator: " ") }.joined(separator: "; "))
  }

  /// Returns a function's arity. Nil unless it has only numeric types and at most one result, as unchecked calls require.
  func signature(_ type: Handle) -> (parameters: Int, hasResult: Bool)? {
    let lastNumberKind: UInt8 = 3
    let parameters = functionTypeParameters(type).load(as: Vector.self).handles
    let results = functionTypeResults(type).load(as: Vector.self).handles
    guard results.count <= 1, (parameters + results).allSatisfy({ valueTypeKind($0) <= lastNumberKind }) else { return nil }
    return (parameters.count, !results.isEmpty)
  }
}
