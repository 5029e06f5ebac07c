import CNGHTTP2
import HTTP2
import HTTPCodec
import Primitives

/// Our session, as a `ReferenceSession`.
private final class OwnSession: HTTP2Events {
  let session: HTTP2Session
  private(set) var request: RequestHead?
  private(set) var isRefused: Bool = false
  private(set) var hasDroppedField: Bool = false
  private var outcome: FrameOutcome = FrameOutcome()

  init(isServer: Bool) { session = HTTP2Session(isServer ? .server : .client) }

  func request(_ method: StaticString) {
    let (name, path) = (Array(method.description.utf8), Array("/".utf8))
    if let head = RequestHead(name, path, authority: Array("a".utf8), [], bodyBytes: 0) {
      _ = session.request(head, ends: true)
    }
    _ = take([], step: 1)
  }

  func take(_ frame: [UInt8], step: Int) -> FrameOutcome {
    (outcome, request, isRefused, hasDroppedField) = (FrameOutcome(), nil, false, false)
    var output: [UInt8] = []
    session.telling(self) {
      for start in stride(from: 0, to: frame.count, by: step) {
        frame[start...].prefix(step).withUnsafeBufferPointer { try? session.receive($0, now: .zero) }
      }
      session.send(into: &output)
    }
    outcome.resetsStream = frames(in: output[...]).contains { $0[3] == NGHTTP2_RST_STREAM.rawValue }
    outcome.endsConnection = session.failure != nil
    return outcome
  }

  func requestArrived(_ stream: HTTP2Stream, ends: Bool, on session: HTTP2Session) {
    (request, outcome.fields, outcome.endsMessage) = (stream.request, stream.request.headers.liveFields, ends)
  }

  func responseArrived(_ stream: HTTP2Stream, ends: Bool, on session: HTTP2Session) {
    let status = PlainField(name: Array(":status".utf8), value: Array(String(stream.response.status).utf8))
    (outcome.fields, outcome.endsMessage) = ([status] + stream.response.headers.liveFields, ends)
    hasDroppedField = stream.response.headers.fields.contains(where: \.isRemoved)
  }

  func dataArrived(_ bytes: UnsafeBufferPointer<UInt8>, _ stream: HTTP2Stream, on session: HTTP2Session) {
    outcome.body += bytes
    session.consumed(stream, bytes.count)
  }

  func messageEnded(_ stream: HTTP2Stream, hasTrailers: Bool, on session: HTTP2Session) {
    (outcome.fields, outcome.endsMessage) = (hasTrailers ? stream.trailers.liveFields : nil, true)
    hasDroppedField = hasTrailers && stream.trailers.fields.contains(where: \.isRemoved)
  }

  func requestRefused(_ stream: HTTP2Stream, error: MessageError, on session: HTTP2Session) { isRefused = true }
  func streamClosed(_ stream: HTTP2Stream, _ end: HTTP2StreamEnd, on session: HTTP2Session) {}
  func canWrite(_ stream: HTTP2Stream, on session: HTTP2Session) {}
}

/// The whole frames with which the bytes begin.
private func frames(in bytes: ArraySlice<UInt8>) -> [[UInt8]] {
  var (rest, frames): (ArraySlice<UInt8>, [[UInt8]]) = (bytes, [])
  while case let count = 9 + rest.prefix(3).reduce(0, { $0 << 8 | Int($1) }), count <= rest.count {
    frames.append(Array(rest.prefix(count)))
    rest = rest.dropFirst(count)
  }
  return frames
}

/// Frames for a server, or for a client with three open requests. The first byte chooses, and says in which steps our session gets
/// each frame. Both sessions have to pass on the same messages and find the same errors, but for the differences named here.
func fuzzSessionBesideNGHTTP2(_ bytes: [UInt8]) {
  let (isServer, step) = ((bytes.first ?? 0) & 1 == 0, Int(bytes.first ?? 0) / 2 + 1)
  let (own, reference) = (OwnSession(isServer: isServer), ReferenceSession(isServer: isServer))
  if isServer {
    _ = (own.take(http2Preface, step: step), reference.take(http2Preface))
  } else {
    for method in ["GET", "HEAD", "POST"] as [StaticString] { _ = (own.request(method), reference.request(method)) }
  }
  // Once one side has given a stream up, the two no longer know the same about it.
  var givenUp: Set<Int> = []
  var isInBlock = false
  for frame in [[0, 0, 0, 4, 0, 0, 0, 0, 0]] + frames(in: bytes.dropFirst()) {
    let (type, stream) = (nghttp2_frame_type(UInt32(frame[3])), frame[5..<9].reduce(0) { $0 << 8 | Int($1) } & 0x7FFF_FFFF)
    guard isInBlock || isCompared(frame), own.session.openStreams < own.session.limits.concurrentStreams else { return }
    let wasOpen = own.session.openStreams
    let (ours, theirs) = (own.take(frame, step: step), reference.take(frame))
    var story: String { "frame \(frame): ours \(ours), nghttp2's \(theirs)" }
    isInBlock = (type == NGHTTP2_HEADERS || type == NGHTTP2_CONTINUATION) && frame[4] & 4 == 0
    if ours.endsConnection || theirs.endsConnection {
      return judgeEnd(of: own, ours, theirs, isExcused: isInBlock || givenUp.contains(stream), story)
    }
    if ours.resetsStream || own.isRefused || theirs.resetsStream {
      if !givenUp.contains(stream) { judgeRefusal(of: own, ours, theirs, isInBlock: isInBlock, story) }
      givenUp.insert(stream)
    } else if !givenUp.contains(stream) {
      judgeMessage(of: own, ours, theirs, story)
    }
    if own.session.openStreams < wasOpen { givenUp.insert(stream) }
  }
}

/// nghttp2 also checks extensions that we ignore, and the order of GOAWAY frames.
private func isCompared(_ frame: [UInt8]) -> Bool {
  let isSettings = frame[3] == NGHTTP2_SETTINGS.rawValue
  let namesPriorities = isSettings && stride(from: 10, to: frame.count, by: 6).contains { frame[$0] == 9 }
  return frame[3] != NGHTTP2_GOAWAY.rawValue && frame[3] != 0x10 && !namesPriorities
}

/// nghttp2 decodes an unfinished block at once, so it finds errors earlier. It ends the connection at some errors of a stream,
/// and ignores frames of streams that are closed or were skipped.
private func judgeEnd(
  of own: OwnSession, _ ours: FrameOutcome, _ theirs: FrameOutcome, isExcused: Bool, _ story: @autoclosure () -> String
) {
  if !ours.endsConnection { return promise(isExcused || ours.resetsStream, "nghttp2 alone ends the connection: \(story())") }
  guard !theirs.endsConnection, own.session.failure?.reason == .protocolViolation else { return }
  promise(theirs.fields == nil && theirs.body.isEmpty && !theirs.endsMessage || isExcused, "we alone end it: \(story())")
}

private func judgeRefusal(
  of own: OwnSession, _ ours: FrameOutcome, _ theirs: FrameOutcome, isInBlock: Bool,
  _ story: @autoclosure () -> String
) {
  if !ours.resetsStream, !own.isRefused {
    // We drop a length where it means nothing, as in trailers or a 204, and the blanks at the ends of a value.
    return promise(isInBlock || own.hasDroppedField || theirs.hasPaddedValue, "nghttp2 alone refuses: \(story())")
  }
  guard !theirs.resetsStream, let fields = theirs.fields, fields.contains(where: { $0.name == Array(":method".utf8) }) else {
    return
  }
  promise(head(of: fields, ends: theirs.endsMessage) == nil, "a request is refused only for its fields: \(story())")
}

private func judgeMessage(of own: OwnSession, _ ours: FrameOutcome, _ theirs: FrameOutcome, _ story: @autoclosure () -> String)
{
  promise(ours.body == theirs.body && ours.endsMessage == theirs.endsMessage, "the same body: \(story())")
  promise((ours.fields == nil) == (theirs.fields == nil), "the same sections: \(story())")
  guard let fields = ours.fields, let expected = theirs.fields else { return }
  if let request = own.request {
    promise(request.headers.bytes == head(of: expected, ends: theirs.endsMessage)?.headers.bytes, "the same head: \(story())")
  } else {
    let isTrailers = fields.first?.name != Array(":status".utf8)
    let kept = expected.filter { fields.contains($0) || !isTrailers && $0.name != Array("content-length".utf8) }
    promise(fields == kept, "the same fields: \(story())")
  }
}

private func head(of fields: [PlainField], ends: Bool) -> RequestHead? {
  var (builder, head) = (RequestFields(), RequestHead())
  builder.begin(&head)
  do {
    for field in fields { try builder.add(name: field.name.span, value: field.value.span, to: &head) }
    try builder.finish(&head, ends: ends)
    return head
  } catch {
    return nil
  }
}
