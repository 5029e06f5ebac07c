/// A module compiled to machine code, shared by all threads.
public final class WasmModule: @unchecked Sendable {
  let runtime: Wasmtime
  let handle: OpaquePointer

  /// Takes seconds for a large module.
  public init(compiling bytes: [UInt8]) throws(WasmError) {
    let runtime = try Wasmtime.load()
    handle = try Self.make(runtime) { runtime.api.moduleNew(runtime.engine, bytes, bytes.count, $0) }
    self.runtime = runtime
  }

  /// Maps a file written from `precompiled`. It contains machine code, so it must have been produced by this node.
  public init(precompiledAt path: String) throws(WasmError) {
    let runtime = try Wasmtime.load()
    handle = try Self.make(runtime) { runtime.api.moduleDeserializeFile(runtime.engine, path, $0) }
    self.runtime = runtime
  }

  deinit { runtime.api.moduleDelete(handle) }

  private static func make(_ runtime: Wasmtime, _ call: (WasmtimeAPI.HandleOutput) -> OpaquePointer?) throws(WasmError)
    -> OpaquePointer
  {
    var module: OpaquePointer?
    try runtime.api.check(call(&module))
    guard let module else { throw WasmError("Wasmtime returned no module") }
    return module
  }

  public func precompiled() throws(WasmError) -> [UInt8] {
    var vector = WasmtimeAPI.Vector()
    try runtime.api.check(runtime.api.moduleSerialize(handle, &vector))
    defer { runtime.api.bytesDelete(&vector) }
    return Array(vector.bytes)
  }
}
