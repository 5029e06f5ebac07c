import HTTPCodec
import Primitives
import Traffic

// Every final response reaches the client by these, through the built-in filters: an upstream's, a plug-in's and the proxy's own.
extension Exchange {
  @inline(__always) func send(_ response: inout ResponseHead, closing: Bool) {
    managed?.prepareResponse(&response)
    if original.maySetLoginCookie { keepPrivate(&response) }
    if let builtins = routing.builtins {
      builtins.encode(&response, answering: head.method)
      info.notes?.response = response.headers
    }
    info.responseHeadBytes = UInt64(lend(&client) { $0?.respond(response, closing: closing) } ?? 0)
  }

  /// Comes after all that can write caching fields: the application, routes, plug-ins and error pages.
  @inline(never) private func keepPrivate(_ response: inout ResponseHead) {
    PrivateResponse.restrict(&response.headers)
    if manager.patches.capitalisesResponses, !caller.isHTTP2 { response.headers.capitaliseNames() }
    info.notes?.response = response.headers
  }

  @inline(__always) func send(body bytes: UnsafeBufferPointer<UInt8>) {
    guard let builtins = routing.builtins else { return lend(&client) { $0?.write(bytes) } }
    info.responseBodyBytes -= UInt64(bytes.count)
    write(builtins.encode(bytes))
  }

  @inline(__always) func sendEnd(trailers: HeaderBlock?, to client: any Downstream) {
    guard let builtins = routing.builtins else { return client.end(trailers: trailers) }
    var trailers = trailers
    write(builtins.endResponse(trailers: &trailers))
    if managed?.compression?.hasFailed == true { client.abort() } else { client.end(trailers: trailers) }
  }

  private func write(_ encoded: [UInt8]) {
    info.responseBodyBytes += UInt64(encoded.count)
    if !encoded.isEmpty { encoded.withUnsafeBufferPointer { client?.write($0) } }
  }
}
