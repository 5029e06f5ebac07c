import WebAssembly

extension WasmVM {
  typealias HostBody = (inout HostCall) throws -> Void

  /// nil when there is no such import.
  func hostFunction(_ space: String, _ name: String) -> WasmInstance.HostFunction? {
    let isWASI = space == "wasi_snapshot_preview1" || space == "wasi_unstable"
    guard isWASI || space == "env", let body = isWASI ? HostCall.wasi(name) : HostCall.proxy(name) else { return nil }
    return { [unowned self] arguments in
      var call = HostCall(self, arguments)
      do { try body(&call) } catch let status as WasmStatus {
        return isWASI ? WASIError.fault.rawValue : status.rawValue
      } catch let error as WASIError { return error.rawValue }
      return 0
    }
  }
}
