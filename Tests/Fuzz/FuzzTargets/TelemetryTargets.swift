import Primitives
import Telemetry

/// Any bytes as `b3` and as `traceparent`: what is taken is passed on as the same context.
func fuzzTraceContext(_ bytes: [UInt8]) {
  if let parent = B3Context(header: { $0 == "b3" ? bytes : nil }).parent(isSampled: true) {
    let digits = bytes.prefix { $0 != UInt8(ascii: "-") }.map(ASCII.lowercased)
    promise(parent.traceIDText.utf8.suffix(digits.count).elementsEqual(digits), "b3 begins with the trace's number")
  }
  guard let context = TraceContext(traceparent: bytes.span) else { return }
  var text: [UInt8] = []
  text.append(atMost: TraceContext.traceparentBytes, context.writeTraceparent)
  promise(text.count == 55 && text[3..<52] == bytes[3..<52], "a trace keeps its number, and a span its own")
  promise(TraceContext(traceparent: text.span) == context, "and others read the same")
}

/// Any bytes as what a receiver says of a batch: it can ask for a delay, within limits.
func fuzzExportAnswer(_ bytes: [UInt8]) {
  let details = Array(Base64.encode(bytes).utf8)
  let verdicts = [
    ExportVerdict(grpcStatus: 8, details: details, message: bytes), ExportVerdict(grpcStatus: 0, details: nil, message: bytes),
    ExportVerdict(httpStatus: 503, retryAfter: bytes, body: []),
  ]
  for verdict in verdicts {
    switch verdict {
    case .taken(let rejected): promise(rejected >= 0, "no less than nothing is rejected")
    case .later(let delay?): promise(delay >= .zero && delay <= .seconds(3600), "a node is not kept silent for ever")
    case .later(nil), .refused: break
    }
  }
}
