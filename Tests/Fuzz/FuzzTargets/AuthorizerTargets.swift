import HTTPCodec
import Primitives
import Traffic

/// Any bytes as an authorizer's answer, and what it changes in a request: that stays one request, with the body that it had.
func fuzzCheckResponse(_ bytes: [UInt8]) {
  guard let response = try? CheckResponse(parsing: bytes[...]) else { return }
  switch response {
  case .denied(let answer), .failed(let answer):
    promise(answer.status.map { (200...599).contains($0) } ?? true, "a denied request gets a status that responses have")
  case .allowed(let changes):
    guard
      var head = RequestHead(
        Array("POST".utf8), Array("/a?b=c&d".utf8), authority: Array("host".utf8), [(Array("x-a".utf8), Array("1".utf8))],
        bodyBytes: 3)
    else { fatalError("a plain request can be made") }
    changes.apply(to: &head)
    var text: [UInt8] = []
    head.write(into: &text, chunked: false)
    var options = RequestParser.Options()
    options.limits.headBytes = max(options.limits.headBytes, text.count)
    options.limits.fields = 100_000
    options.normalization = .none
    var parser = RequestParser(options: options)
    var again = RequestHead()
    let used = try? parser.parse(text.span, from: 0, into: &again)
    promise(used == text.count, "what an authorizer has changed is one request")
    promise(again.framing == .length(3) && again.method == .post, "and has its method and body")
  }
}
