import HTTPClient
import HTTPCodec
import Primitives

/// Any bytes as what a server answers a request of the node's own: how they are cut does not matter, and limits hold. The first byte
/// chooses the rules.
func fuzzClientAnswer(_ bytes: [UInt8]) {
  guard let first = bytes.first, let url = try? HTTPURL(parsing: "http://a/") else { return }
  let request = HTTPClient.Request(url, method: first & 1 == 0 ? "GET" : "HEAD")
  var rules = HTTPClient.Rules(bodyBytesMax: 100)
  rules.cutsBody = first & 2 == 0
  let isHTTP2 = first & 4 != 0
  func answer(pieces: Int) -> Result<HTTPClient.Response, ExchangeError>? {
    let made: (any ClientExchange)? = isHTTP2 ? HTTP2Exchange(request, rules) : HTTP1Exchange(request, rules)
    guard var exchange = made else { return nil }
    var rest = bytes.dropFirst()
    do throws(ExchangeError) {
      while !rest.isEmpty {
        let piece = Array(rest.prefix(max(1, pieces)))
        rest = rest.dropFirst(piece.count)
        let response = try piece.withUnsafeBufferPointer { buffer throws(ExchangeError) in
          try exchange.receive(buffer, now: .zero)
        }
        if let response { return .success(response) }
      }
      return .success(try exchange.finish())
    } catch { return .failure(error) }
  }
  let whole = answer(pieces: bytes.count)
  promise(whole != nil, "a plain request can be sent")
  if case .success(let response)? = whole {
    promise((100...999).contains(response.status), "an answer has a status")
    promise(response.body.count <= rules.bodyBytesMax, "a body is as long as it may be")
  }
  // Frames that come after the answer may break the connection, or not have come yet.
  if !isHTTP2 { promise(answer(pieces: 1) == whole, "an answer that comes byte by byte is the same answer") }
}

/// Any bytes as a URL: what is read can be written, read again, and asked for.
func fuzzURL(_ bytes: [UInt8]) {
  let text = String(decoding: bytes, as: UTF8.self)
  let path = HTTPURL.escaped(text)
  promise(HTTPURL.escaped(path) == path, "what is escaped needs no more of it")
  if path.utf8.count < 1_000 { promise((try? HTTPURL(parsing: "http://a/" + path)) != nil, "an escaped path is one") }
  if let next = try? HTTPURL(parsing: "https://a/b/c?d").redirected(to: text) {
    promise(next.isSecure, "no redirect leaves TLS")
    promise(HTTP1Exchange(HTTPClient.Request(next), HTTPClient.Rules()) != nil, "a redirect can be followed: \(next)")
  }
  guard let url = try? HTTPURL(parsing: text) else { return }
  promise((try? HTTPURL(parsing: url.description)) == url, "a URL that is written is the same URL")
  promise(HTTP1Exchange(HTTPClient.Request(url), HTTPClient.Rules()) != nil, "a URL can be asked for: \(url)")
  promise((try? url.redirected(to: url.target)) == url || url.target.hasPrefix("//"), "a URL leads to itself")
}
