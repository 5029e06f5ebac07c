import SnapshotModel

extension HostCall {
  /// The imports of the module `env`.
  static func proxy(_ name: String) -> WasmVM.HostBody? {
    switch name {
    case "proxy_log": return { try $0.log() }
    case "proxy_get_log_level": return { try $0.put(FilterInstance.LogLevel.info.rawValue) }
    case "proxy_get_current_time_nanoseconds": return { try $0.put(wallClockNanoseconds()) }
    case "proxy_set_tick_period_milliseconds": return { $0.machine.setTickPeriod($0.number()) }
    case "proxy_set_effective_context": return { try $0.setEffectiveContext() }
    case "proxy_done": return { try $0.machine.finishEffectiveContext() }
    case "proxy_get_configuration": return { try $0.put(bytes: $0.machine.plugin.configuration) }
    case "proxy_get_header_map_size": return { try $0.put(UInt32(WasmPairs.encode($0.map().pairs).count)) }
    case "proxy_get_header_map_pairs": return { try $0.put(bytes: WasmPairs.encode($0.map().pairs)) }
    case "proxy_set_header_map_pairs": return { try $0.require($0.map(toChange: true).replaceAll(with: $0.pairs())) }
    case "proxy_get_header_map_value": return { try $0.getHeader() }
    case "proxy_add_header_map_value":
      return { try $0.require($0.map(toChange: true).set($0.bytes(), $0.bytes(), appending: true)) }
    case "proxy_replace_header_map_value": return { try $0.require($0.map(toChange: true).set($0.bytes(), $0.bytes())) }
    case "proxy_remove_header_map_value": return { try $0.map().remove($0.bytes()) }
    case "proxy_get_buffer_bytes": return { try $0.getBuffer() }
    case "proxy_get_buffer_status": return { try $0.getBufferStatus() }
    case "proxy_set_buffer_bytes": return { try $0.setBuffer() }
    case "proxy_continue_stream": return { try $0.stream?.resume($0.choice(WasmStreamType.self).direction) }
    case "proxy_continue_request": return { $0.stream?.resume(.request) }
    case "proxy_continue_response": return { $0.stream?.resume(.response) }
    case "proxy_close_stream": return { $0.stream?.chain?.interrupt(.reset) }
    case "proxy_send_local_response": return { try $0.sendLocalResponse() }
    case "proxy_get_status": return { try $0.getStatus() }
    case "proxy_http_call": return { try $0.httpCall() }
    case "proxy_grpc_call": return { try $0.grpcCall(isStream: false) }
    case "proxy_grpc_stream": return { try $0.grpcCall(isStream: true) }
    case "proxy_grpc_send": return { try $0.grpcSend() }
    case "proxy_grpc_cancel": return { try $0.grpcCancel() }
    case "proxy_grpc_close": return { try $0.grpcClose() }
    case "proxy_get_shared_data": return { try $0.getSharedData() }
    case "proxy_set_shared_data": return { try $0.store.setData($0.bytes(), $0.bytes(), expected: $0.number()) }
    case "proxy_register_shared_queue": return { try $0.registerQueue() }
    case "proxy_resolve_shared_queue": return { try $0.resolveQueue() }
    case "proxy_enqueue_shared_queue": return { try $0.enqueue() }
    case "proxy_dequeue_shared_queue": return { try $0.put(bytes: $0.store.dequeue(from: $0.number())) }
    case "proxy_define_metric": return { try $0.defineMetric() }
    case "proxy_increment_metric": return { try $0.incrementMetric() }
    case "proxy_record_metric": return { try $0.recordMetric() }
    case "proxy_get_metric": return { try $0.getMetric() }
    case "proxy_get_property": return { try $0.getProperty() }
    case "proxy_set_property": return { try $0.setProperty() }
    case "proxy_call_foreign_function": return { try $0.callForeignFunction() }
    case "envoy_resolve_dns": return { try $0.resolveName() }
    // A changed request is always routed again.
    case "proxy_clear_route_cache", "emscripten_notify_memory_growth": return { _ in }
    default: return nil
    }
  }

  private mutating func log() throws { try machine.instance.log(choice(FilterInstance.LogLevel.self), bytes()) }

  private mutating func setEffectiveContext() throws {
    let id = number()
    try require(machine.hasContext(id))
    machine.effectiveContext = id
  }
}
