import Primitives

// Calls to services of the mesh. Their callbacks run in the root context.
extension HostCall {
  mutating func httpCall() throws {
    let cluster = try text()
    let headers = try pairs()
    let body = try bytes()
    let trailers = try pairs()
    let milliseconds = number()
    let map = trailers.isEmpty ? nil : HeaderMap()
    try require(map?.replaceAll(with: trailers) ?? true)
    let id = machine.nextID()
    let call = FilterCall(
      cluster, headers: headers, body: body, trailers: map?.block, milliseconds: milliseconds, of: machine.instance,
      in: machine.queue
    ) {
      [machine] in machine.httpCallEnded(id, $0)
    }
    try require(call != nil)
    machine.calls[id] = call
    try put(id)
  }

  mutating func grpcCall(isStream: Bool) throws {
    let cluster = try Self.cluster(bytes())
    let service = try text()
    let method = try text()
    let metadata = try pairs()
    let unary = isStream ? nil : (message: try bytes(), milliseconds: number())
    let id = machine.nextID()
    var reply: [UInt8]?
    let call = FilterCall(
      cluster, grpc: "/\(service)/\(method)", metadata: metadata, unary: unary, of: machine.instance, in: machine.queue
    ) {
      [machine] event in
      if isStream { return machine.grpcStreamEvent(id, event) }
      if case .message(let message) = event { reply = message }
      if case .ended(let response) = event { machine.grpcCallEnded(id, response, reply) }
    }
    guard let call else { throw WasmStatus.parseFailure }
    machine.calls[id] = call
    try put(id)
  }

  /// SDKs send a cluster's name, or Envoy's `GrpcService` message with one.
  private static func cluster(_ bytes: [UInt8]) -> String {
    let envoyGRPC = 1
    let clusterName = 1
    let name = try? MessageFields(bytes[...]).message(envoyGRPC)?.bytes(clusterName)
    return String(decoding: name ?? bytes, as: UTF8.self)
  }

  mutating func grpcSend() throws {
    let id = number()
    let message = try bytes()
    let ends = number() != 0
    let call = try found(machine.calls[id])
    try require(call.isStream && call.send(message))
    if ends { call.halfClose() }
  }

  mutating func grpcCancel() throws {
    let id = number()
    try found(machine.calls.removeValue(forKey: id)).cancel()
  }

  mutating func grpcClose() throws {
    let id = number()
    let call = try found(machine.calls[id])
    if call.isStream { call.halfClose() } else { machine.calls.removeValue(forKey: id)?.cancel() }
  }

  mutating func getStatus() throws {
    try put(machine.callStatus.code)
    try put(bytes: machine.callStatus.message)
  }
}

extension WasmVM {
  private static let grpcUnavailable: UInt8 = 14

  fileprivate func httpCallEnded(_ id: UInt32, _ response: FilterCall.Response?) {
    calls[id] = nil
    // A call that has failed has no headers.
    let response = response ?? FilterCall.Response()
    callStatus = (UInt32(response.headers.value(":status".utf8).flatMap { parseDecimal($0, max: 999) } ?? 0), [])
    show(response, .httpCallResponse, id, response.headers.count, response.body.count, response.trailers.count)
  }

  fileprivate func grpcStreamEvent(_ id: UInt32, _ event: FilterCall.Event) {
    switch event {
    case .headers(let headers): show(FilterCall.Response(headers: headers), .grpcReceiveInitialMetadata, id, headers.count)
    case .message(let message): show(FilterCall.Response(body: message), .grpcReceive, id, message.count)
    case .ended(let response):
      if let response { show(response, .grpcReceiveTrailingMetadata, id, response.trailers.count) }
      grpcCallEnded(id, response, nil)
    }
  }

  /// A unary call that succeeds gets its message, and no `close`.
  fileprivate func grpcCallEnded(_ id: UInt32, _ response: FilterCall.Response?, _ reply: [UInt8]?) {
    calls[id] = nil
    let response = response ?? FilterCall.Response()
    let status = response.grpcStatus ?? Self.grpcUnavailable
    let name = "grpc-message".utf8
    callStatus = (UInt32(status), response.trailers.value(name) ?? response.headers.value(name) ?? [])
    if status == 0, let reply { grpcStreamEvent(id, .message(reply)) } else { show(response, .grpcClose, id, Int(status)) }
  }

  /// Runs a callback with the call's ID and its further arguments `a`, `b` and `c`. The module can read
  /// `response` only meanwhile.
  private func show(
    _ response: FilterCall.Response, _ callback: WasmCallback, _ id: UInt32, _ a: Int, _ b: Int = 0, _ c: Int = 0
  ) {
    callResponse = response
    call(callback, Self.rootContext, Int(id), a, b, c)
    callResponse = nil
  }
}
