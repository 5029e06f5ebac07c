import Networking
import SnapshotModel
import Telemetry

// What Envoy adds to proxy-wasm: its foreign functions, and `envoy_resolve_dns`.
extension HostCall {
  mutating func callForeignFunction() throws {
    let name = try text()
    let arguments = try bytes()
    var result: [UInt8] = []
    switch name {
    case "compress": result = try ForeignFunctions.compress(arguments)
    case "uncompress": result = try ForeignFunctions.uncompress(arguments)
    case "verify_signature": result = try ForeignFunctions.verifySignature(arguments)
    case "sign": result = try ForeignFunctions.sign(arguments)
    case "set_envoy_filter_state": try setFilterState(ForeignFunctions.message(arguments))
    case "expr_create": result = try createExpression(String(decoding: arguments, as: UTF8.self)).wasmBytes
    case "expr_evaluate": result = try evaluate(found(machine.expressions[token(arguments)]))
    case "expr_delete": machine.expressions[try token(arguments)] = nil
    // Both are no-ops: a changed request is always rerouted, and properties are untyped bytes.
    case "clear_route_cache", "declare_property": break
    default: throw WasmStatus.notFound
    }
    if wantsResult { try put(bytes: result) }
  }

  /// `SetEnvoyFilterStateArguments`.
  private func setFilterState(_ fields: MessageFields) throws {
    let path = 1
    let value = 2
    let key = String(decoding: fields.bytes(path) ?? [], as: UTF8.self)
    try require(!key.isEmpty && key.utf8.count <= FilterLimits.nameBytes)
    // Reject Envoy's other keys, which control its own filters, so a plug-in cannot assume it has chosen a cluster or SNI.
    guard !key.hasPrefix("envoy.") || key == "envoy.string" else { throw WasmStatus.notFound }
    let chain = try found(stream?.chain)
    try require(chain.properties.set(StreamProperties.name(ofState: key), fields.bytes(value) ?? [], of: machine.instance))
  }

  private func token(_ bytes: [UInt8]) throws -> UInt32 {
    try require(bytes.count == MemoryLayout<UInt32>.size)
    return bytes.withUnsafeBytes { $0.loadUnaligned(as: UInt32.self) }.littleEndian
  }

  private func createExpression(_ text: String) throws -> UInt32 {
    guard machine.expressions.count < FilterLimits.expressions else { throw WasmStatus.internalFailure }
    let id = machine.nextID()
    do throws(AttributeExpressionError) { machine.expressions[id] = try AttributeExpression(parsing: text) } catch {
      machine.instance.log(.warning, "expr_create: \(error.description)".utf8)
      throw WasmStatus.badArgument
    }
    return id
  }

  private func evaluate(_ expression: AttributeExpression) throws -> [UInt8] {
    guard let bytes = expression.value(ChainAttributes(chain: stream?.chain)).wasmBytes else {
      throw WasmStatus.internalFailure
    }
    return bytes
  }

  mutating func resolveName() throws {
    let name = try text()
    let id = machine.nextID()
    let worker = machine.instance.worker
    try require(!name.isEmpty && name.utf8.count <= FilterLimits.nameBytes && !name.utf8.contains(0))
    guard machine.lookups < FilterLimits.lookups else { throw WasmStatus.internalFailure }
    try put(id)
    machine.lookups += 1
    // The resolver's thread holds the closure, and must not keep the VM.
    let resolved: ([IPAddress], Duration) -> Void = { [weak machine] addresses, life in
      machine?.queue.run { machine?.resolved(id, addresses, life: life) }
    }
    let bound = LoopBound(resolved, on: worker.loop)
    worker.shared.resolver.ask(name) { answer, life in bound.loop.post { bound.value(answer.addresses, life) } }
  }
}

extension WasmVM {
  /// Delivers a DNS result: the count, each address's TTL, then each address with port 0 and a NUL. Empty on failure.
  fileprivate func resolved(_ id: UInt32, _ addresses: [IPAddress], life: Duration) {
    lookups -= 1
    if !addresses.isEmpty { callData = UInt32(addresses.count).wasmBytes }
    for _ in addresses { callData += UInt32(clamping: life.components.seconds).wasmBytes }
    for address in addresses { callData += "\(SocketAddress.ip(address, port: 0))\0".utf8 }
    call(.resolveDns, Self.rootContext, Int(id), callData.count)
    callData = []
  }
}
