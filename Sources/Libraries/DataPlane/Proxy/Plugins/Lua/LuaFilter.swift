import Primitives
import Traffic

/// One request in a script: the host's side of `LuaPrelude`.
final class LuaFilter: StreamFilter {
  private let machine: LuaVM
  let id: [UInt8]
  /// The directions whose script handler has returned.
  private var finished: Set<FilterDirection> = []
  private var resized: Set<FilterDirection> = []
  private var calls: [FilterDirection: FilterCall] = [:]

  init(_ machine: LuaVM, id: [UInt8]) {
    self.machine = machine
    self.id = id
    super.init(in: machine.queue)
  }

  override func mayResizeBody(_ direction: FilterDirection) -> Bool {
    resized.contains(direction) || (machine.writesBodies && !finished.contains(direction))
  }

  override var seesEveryResponse: Bool { true }

  override func onHeaders(_ direction: FilterDirection, ends: Bool) { send("headers", direction, ends: ends) }
  override func onBody(_ direction: FilterDirection, ends: Bool) { send("data", direction, ends: ends) }
  override func onTrailers(_ direction: FilterDirection) { send("data", direction, ends: true) }

  override func onClose() {
    for call in exchange(&calls, with: [:]).values { call.cancel() }
    machine.send("close", to: self, .request)
  }

  private func send(_ event: String, _ direction: FilterDirection, ends: Bool) {
    if finished.contains(direction) { resume(direction) } else { machine.send(event, to: self, direction, .truth(ends)) }
  }

  /// Carries out one call of the prelude to the host. An empty result is nil in Lua, and means failure or no value.
  func perform(_ operation: String, _ arguments: inout LuaArguments, _ direction: FilterDirection) -> LuaState.Strings {
    guard let chain else { return [] }
    switch operation {
    case "pass": resume(direction)
    case "buffer": buffer(direction)
    case "finish":
      finished.insert(direction)
      resume(direction)
    case "headers": return edit(chain[direction].headers, isOpen: self[direction].held.hasHead, &arguments)
    case "request headers":
      return edit(chain.request.headers, isOpen: self[.request].held.hasHead && direction == .request, &arguments)
    case "trailers": return edit(chain[direction].trailers, isOpen: true, &arguments)
    case "length": return [Array(String(self[direction].held.body.count).utf8)]
    case "read":
      let start = Int(arguments.number())
      let count = Int(arguments.number())
      return [Array(self[direction].held.body.dropFirst(start).prefix(count))]
    case "write":
      let body = arguments.bytes()
      guard chain.mayWrite(body.count, direction) else { return [] }
      self[direction].held.body = body
      resized.insert(direction)
    case "respond": chain.interrupt(.reply(Self.reply(&arguments, isGRPC: chain.owner?.routedRequest?.isGRPC ?? false)))
    case "call", "post": return .truth(call(&arguments, resuming: operation == "call" ? direction : nil))
    default:
      return ScriptStreamInfo(chain: chain, instance: machine.instance, isInbound: isInbound).perform(operation, &arguments)
    }
    return .truth(true)
  }

  private static func reply(_ arguments: inout LuaArguments, isGRPC: Bool) -> Admission.Refusal {
    let status = UInt64(arguments.number())
    var body = arguments.bytes()
    var headers = arguments.pairs()
    // For gRPC, move `grpc-message` into the body, from which the proxy generates that header.
    if isGRPC, let message = headers.first(named: "grpc-message") {
      if body.isEmpty { body = PercentEscape.decoded(message[...]) }
      headers.removeAll { $0.name.elementsEqual("grpc-message".utf8) }
    }
    let grpcStatus = headers.first(named: "grpc-status").flatMap { parseDecimal($0) }.flatMap { UInt8(exactly: $0) }
    return Admission.Refusal(status: status, details: "lua_response", headers: headers, body: body, grpcStatus: grpcStatus)
  }

  /// Reads or changes a header map. `isOpen` says whether it may still be changed. Each read of `arguments` takes the next one.
  private func edit(_ map: HeaderMap?, isOpen: Bool, _ arguments: inout LuaArguments) -> LuaState.Strings {
    guard let map else { return [] }
    switch arguments.text() {
    case "pairs": return map.pairs.flatMap { [$0.name, $0.value] }
    case "values": return map.envoyValues(arguments.bytes())
    case "add" where isOpen: return .truth(map.set(arguments.bytes(), arguments.bytes(), appending: true))
    case "replace" where isOpen: return .truth(map.set(arguments.bytes(), arguments.bytes()))
    case "setHttp1ReasonPhrase" where isOpen:
      map.reasonPhrase = Array(arguments.bytes().prefix(FilterLimits.nameBytes))
      return .truth(true)
    case "remove" where isOpen:
      map.remove(arguments.bytes())
      return .truth(true)
    default: return []
    }
  }

  /// Starts an `httpCall`. Returns false if it cannot be made.
  ///
  /// - Parameter direction: the handler that waits for the response. If it is nil, none waits, and the call may outlive the request.
  private func call(_ arguments: inout LuaArguments, resuming direction: FilterDirection?) -> Bool {
    let cluster = arguments.text()
    let milliseconds = arguments.number()
    let body = arguments.bytes()
    let headers = arguments.pairs()
    let call = FilterCall(cluster, headers: headers, body: body, milliseconds: milliseconds, of: machine.instance, in: queue) {
      [self] response in
      guard let direction else { return }
      let values = response.map { [$0.body] + $0.headers.pairs.flatMap { [$0.name, $0.value] } }
      machine.send("answer", to: self, direction, values ?? Self.failedResponse(calls[direction]?.error))
    }
    if let direction { calls[direction] = call }
    return call != nil
  }

  /// The body and headers of the local reply that Envoy's router would give the script.
  private static func failedResponse(_ error: ProxyError?) -> LuaState.Strings {
    let reply = error.map { LocalReply($0) }
    let body = reply?.body ?? "upstream failure"
    return [
      body, ":status", String(reply?.status ?? 503), "content-length", String(body.utf8.count), "content-type", "text/plain",
    ]
    .map { Array($0.utf8) }
  }
}
