/// The context of one request or connection in a plug-in.
final class WasmFilter: StreamFilter {
  private let machine: WasmVM
  let id: UInt32

  init(_ machine: WasmVM, id: UInt32) {
    self.machine = machine
    self.id = id
    super.init(in: machine.queue)
  }

  private var isNetwork: Bool { chain?.isNetwork ?? false }

  override func mayResizeBody(_ direction: FilterDirection) -> Bool { machine.writesBuffers }

  override func onHeaders(_ direction: FilterDirection, ends: Bool) {
    if direction == .request { machine.call(.contextCreate, id, Int(WasmVM.rootContext)) }
    if isNetwork { return follow(machine.call(.newConnection, id), direction, buffers: true) }
    let count = chain?[direction].headers?.count ?? 0
    let endOfStream: Int = ends ? 1 : 0
    let action = machine.call(direction == .request ? .requestHeaders : .responseHeaders, id, count, endOfStream)
    follow(action, direction, buffers: machine.isFirstABI)
  }

  override func onBody(_ direction: FilterDirection, ends: Bool) {
    let callback: WasmCallback =
      switch direction {
      case .request: isNetwork ? .downstreamData : .requestBody
      case .response: isNetwork ? .upstreamData : .responseBody
      }
    follow(machine.call(callback, id, self[direction].held.body.count, ends ? 1 : 0), direction, buffers: true)
  }

  override func onTrailers(_ direction: FilterDirection) {
    let count = chain?[direction].trailers?.count ?? 0
    follow(machine.call(direction == .request ? .requestTrailers : .responseTrailers, id, count), direction, buffers: false)
  }

  /// - Parameter action: 0 continues; all else pauses.
  private func follow(_ action: UInt32?, _ direction: FilterDirection, buffers: Bool) {
    if machine.guest == nil { return fail(machine.failStrategy, with: .filterFailed) }
    if (action ?? 0) == 0 { resume(direction) } else if buffers, self[direction].flow == .stopped { buffer(direction) }
  }

  override func onClose() {
    guard self[.request].hasBegun else { return machine.end(id, isDone: nil) }
    if isNetwork {
      machine.call(.upstreamConnectionClose, id, closingPeer(.response))
      machine.call(.downstreamConnectionClose, id, closingPeer(.request))
    }
    // Envoy logs a request before `done`, and a connection after it.
    if !isNetwork { machine.call(.log, id) }
    let isDone = machine.call(.done, id) != 0
    if isNetwork { machine.call(.log, id) }
    machine.end(id, isDone: isDone)
  }

  private func closingPeer(_ direction: FilterDirection) -> Int {
    Int((chain?[direction].inputHasEnded == true ? WasmPeerType.remote : .local).rawValue)
  }
}
