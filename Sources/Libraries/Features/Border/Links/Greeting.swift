import Networking
import Sites

/// A connection between borders until its first frame has come. No HTTP/2 is read before the peer has proved itself.
final class Greeting: WireOwner {
  let wire: Wire
  private let opened: (PairProof) -> Void
  /// Hands the connection to its next owner, or closes it.
  private let greeted: (_ frame: [UInt8], PairProof) -> Void
  private let failed: (String) -> Void
  private var proof: PairProof?
  private var frames = FrameBuffer()

  @discardableResult
  init(
    over wire: Wire, on loop: EventLoop, opened: @escaping (PairProof) -> Void = { _ in },
    greeted: @escaping ([UInt8], PairProof) -> Void, failed: @escaping (String) -> Void = { _ in }
  ) {
    self.wire = wire
    self.opened = opened
    self.greeted = greeted
    self.failed = failed
    wire.owner = self
    loop.schedule(after: BorderLimits.greetingTime) { [weak self] in
      if self?.isPending == true { self?.wire.close("no answer") }
    }
  }

  var isPending: Bool { wire.owner === self && !wire.isClosed }

  func wireOpened() {
    guard wire.session?.applicationProtocol == BorderLimits.protocolName, let binding = try? wire.session?.exporter() else {
      return wire.close("a server answers there that is no border")
    }
    proof = PairProof(binding: binding)
    opened(PairProof(binding: binding))
  }

  func wireReceived(_ bytes: UnsafeBufferPointer<UInt8>) {
    guard let proof else { return wire.close("more than a greeting") }
    frames.append(bytes)
    do {
      guard let frame = try frames.next(bytesMax: SiteLimits.greetingBytesMax) else { return }
      self.proof = nil
      greeted(frame, proof)
    } catch { return wire.close("no greeting of a border") }
    if wire.owner !== self, !frames.rest.isEmpty { frames.rest.withUnsafeBufferPointer { wire.owner?.wireReceived($0) } }
  }

  func wireHasRoom(in output: inout [UInt8], for count: Int) {}

  func wireClosed(_ reason: String) { failed(reason) }
}
