import HTTP2
import HTTPCodec

extension HTTP2UpstreamConnection: HTTP2Events {
  private func request(of stream: HTTP2Stream) -> HTTP2Upstream? {
    stream.owner.map { unsafeDowncast($0, to: HTTP2Upstream.self) }
  }

  func responseArrived(_ stream: HTTP2Stream, ends: Bool, on session: HTTP2Session) {
    request(of: stream)?.responded(stream, ends: ends)
  }

  func dataArrived(_ bytes: UnsafeBufferPointer<UInt8>, _ stream: HTTP2Stream, on session: HTTP2Session) {
    request(of: stream)?.received(bytes, of: stream)
  }

  func messageEnded(_ stream: HTTP2Stream, hasTrailers: Bool, on session: HTTP2Session) {
    request(of: stream)?.ended(stream, trailers: hasTrailers ? stream.trailers : nil)
  }

  func streamClosed(_ stream: HTTP2Stream, _ streamEnd: HTTP2StreamEnd, on session: HTTP2Session) {
    request(of: stream)?.closed(streamEnd, of: stream, connectionEnd: end)
  }

  func canWrite(_ stream: HTTP2Stream, on session: HTTP2Session) { request(of: stream)?.canWrite() }

  func goAwayReceived(lastStream: Int32, code: HTTP2Code, on session: HTTP2Session) { peerRetired() }
  func settingsReceived(on session: HTTP2Session) { settingsArrived() }
  func pongReceived(_ payload: UInt64, on session: HTTP2Session) {}
  func requestArrived(_ stream: HTTP2Stream, ends: Bool, on session: HTTP2Session) {}
  func requestRefused(_ stream: HTTP2Stream, error: MessageError, on session: HTTP2Session) {}
}
