import HTTPCodec
import Networking
import Primitives

/// Adds the `Sec-WebSocket-Key` and `Sec-WebSocket-Accept` headers when a handshake crosses protocols. HTTP/1 requires them (RFC
/// 6455 4), and HTTP/2 does not (RFC 8441 5).
enum WebSocket {
  private static let key = name("sec-websocket-key")
  private static let accept = name("sec-websocket-accept")
  private static let upgrade = Array("websocket".utf8)
  private static let identifier = Array("258EAFA5-E914-47DA-95CA-C5AB0DC85B11".utf8)

  /// Adds the `Sec-WebSocket-Key` header that an HTTP/1 server requires.
  static func completeRequest(_ head: inout RequestHead, random: inout SeededGenerator) {
    guard isWebSocket(head.headers), head.headers.value(key) == nil else { return }
    var bytes: [UInt8] = []
    for _ in 0..<2 {
      let word = random.next()
      for shift in stride(from: 0, to: 64, by: 8) { bytes.append(UInt8(truncatingIfNeeded: word >> UInt64(shift))) }
    }
    bytes.withUnsafeBufferPointer { _ = head.headers.add(key, Base64.encode($0.span)) }
  }

  /// Adds the `Sec-WebSocket-Accept` header for an HTTP/1 client when the upstream used HTTP/2.
  static func completeResponse(_ response: inout ResponseHead, to request: RequestHead) {
    guard let sent = request.headers.value(key), response.headers.value(accept) == nil else { return }
    let proof = SHA1.hash(request.headers.copy(sent) + identifier)
    proof.withUnsafeBufferPointer { _ = response.headers.add(accept, Base64.encode($0.span)) }
  }

  private static func isWebSocket(_ headers: HeaderBlock) -> Bool {
    headers.value(.upgrade).map { headers.copy($0).map(ASCII.lowercased) == upgrade } ?? false
  }

  private static func name(_ text: String) -> HeaderName {
    guard let name = HeaderName(text) else { preconditionFailure("\(text) is no field name") }
    return name
  }
}
