import HTTPCodec
import Networking
import Primitives

// A client that has closed its sending side and waits for the response (RFC 9112 9.6) has sent the same FIN as one that has
// gone. Only a write tells them apart: the kernel of a client that has gone answers it with a reset.
extension HTTP1Downstream {
  enum Peer {
    case open
    /// It sends nothing more.
    case halfClosed
    /// The same, and the request under way has its probe.
    case probed
    /// The connection is reset or has failed.
    case gone
  }

  /// The client has ended during a request.
  func noticeClientEnd() {
    guard decoder.isComplete else { return canRead ? () : close() }
    guard peer != .gone, let exchange, exchange.head.method != .connect else { return close() }
    guard peer == .halfClosed else { return }
    peer = .probed
    let waited = worker.loop.now - max(exchange.info.began, exchange.info.requestEnded)
    let delay = waited < ProxyLimits.promptHalfClose ? ProxyLimits.halfCloseProbeDelay : .zero
    worker.loop.schedule(after: delay) { [weak self, weak exchange, request = exchange.serial] in
      if exchange?.serial == request { self?.probeClient() }
    }
  }

  private func probeClient() {
    guard phase == .exchange else { return }
    // Finds the client that goes later, or that no byte can be written to.
    DefaultKeepAlive.start(onHalfClosed: stream.descriptor)
    writer.writeProbe(into: &output.bytes)
    flush()
  }
}
