/// A socket as one side of a relay: from a worker of this node, or to the mesh port of an exported workload's node.
final class SocketEnd: RelayEnd, WireOwner {
  private(set) var peer: (any RelayEnd)?
  var answer: ((Bool) -> Void)?
  private let wire: Wire

  init(_ wire: Wire) {
    self.wire = wire
    wire.owner = self
    wire.isPaused = true
  }

  var isGone: Bool { wire.isAbandoned }

  func start(with peer: any RelayEnd) {
    self.peer = peer
    wire.isPaused = false
  }

  func refuse(_ refusal: StreamRefusal) { abort() }

  func send(_ bytes: UnsafeBufferPointer<UInt8>) -> Bool {
    wire.send(bytes)
    return wire.unwritten < BorderLimits.readBytes
  }

  func resume() { if wire.isPaused { wire.isPaused = false } }

  func finish() {
    peer = nil
    wire.isPaused = false
    wire.finish()
  }

  func abort() {
    peer = nil
    answer = nil
    wire.close("aborted")
  }

  func wireOpened() {
    // From now on the socket may carry calls that cannot be rerouted, so it must survive a network pause.
    wire.outlastPause()
    answer.take()?(true)
  }

  func wireReceived(_ bytes: UnsafeBufferPointer<UInt8>) { if peer?.send(bytes) == false { wire.isPaused = true } }

  func wireHasRoom(in output: inout [UInt8], for count: Int) { peer?.resume() }

  func wireClosed(_ reason: String) {
    peer.take()?.finish()
    answer.take()?(false)
  }
}
