import HTTPCodec
import Primitives

/// Calls over the network: a new connection each, through the proxy where there is one.
///
/// No pooling: a mesh balances requests one by one only when each brings its own connection, as Bookinfo's clients do.
struct NetworkBackend: Backend {
  let proxies: Proxies

  func get(_ call: BackendCall) throws(CallError) -> HTTPResponse {
    let connectDeadline = Instant.now() + call.timeouts.connect
    let stream = try connect(call, until: connectDeadline)
    let answerDeadline = Instant.now() + call.timeouts.read
    do {
      try stream.write(try request(for: call), until: answerDeadline)
    } catch {
      throw CallError(error, while: "sending the request")
    }
    return try answer(from: stream, until: answerDeadline)
  }

  // MARK: Connecting

  private func connect(_ call: BackendCall, until deadline: Instant) throws(CallError) -> any ByteStream {
    let proxy = proxies.proxy(host: call.host, isEncrypted: call.isEncrypted)
    if let proxy, !call.isEncrypted { return try TCPStream.connect(host: proxy.host, port: proxy.port, until: deadline) }
    // No bytes can have been buffered before the handshake, because in TLS the client sends first.
    let stream = try TCPStream.connect(host: call.host, port: call.port, through: proxy, until: deadline).stream
    return call.isEncrypted ? try TLSStream(over: stream, host: call.host, until: deadline) : stream
  }

  // MARK: Asking

  /// Serialises the request in origin form, or in absolute form for a proxy (RFC 9112 3.2.2). A default port is omitted.
  private func request(for call: BackendCall) throws(CallError) -> [UInt8] {
    let host = call.host.contains(":") ? "[\(call.host)]" : call.host
    let defaultPort: UInt16 = call.isEncrypted ? 443 : 80
    let authority = call.port == defaultPort ? host : "\(host):\(call.port)"
    let parts = call.target.split(separator: "?", maxSplits: 1, omittingEmptySubsequences: false).map(String.init)
    var request = HTTPRequest(
      "GET", parts[0], query: parts.count > 1 ? parts[1] : nil, authority: authority,
      headers: [HTTPField("accept", "*/*")] + call.headers)
    request.keepsAlive = false
    guard var bytes = request.serialized() else { throw .unsendable }
    if !call.isEncrypted, proxies.proxy(host: call.host, isEncrypted: false) != nil {
      bytes.insert(contentsOf: "http://\(authority)".utf8, at: "GET ".utf8.count)
    }
    return bytes
  }

  private func answer(from stream: any ByteStream, until deadline: Instant) throws(CallError) -> HTTPResponse {
    var reader = ResponseReader(answering: .get, bodyBytesMax: Limits.bodyBytes)
    do {
      while true {
        let bytes = try stream.read(until: deadline)
        reader.receive(bytes)
        if let response = try bytes.isEmpty ? reader.finish() : reader.next() { return response }
        guard !bytes.isEmpty else { throw StreamError.broken("the connection ended before an answer") }
      }
    } catch {
      throw CallError(error, while: "waiting for the answer")
    }
  }
}

extension CallError {
  init(_ error: any Error, while stage: String) {
    self =
      switch error {
      case let error as CallError: error
      case StreamError.timedOut: .timedOut(stage)
      case StreamError.broken(let reason): .notConnected("\(reason), while \(stage)")
      default: .malformedAnswer("\(error)")
      }
  }
}
