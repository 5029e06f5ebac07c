import CNGHTTP2

/// What a session has made of one frame.
struct FrameOutcome {
  /// The fields of a head or of trailers that were accepted, without the pseudo-fields on our side.
  var fields: [PlainField]?
  var body: [UInt8] = []
  var endsMessage: Bool = false
  var resetsStream: Bool = false
  var endsConnection: Bool = false
  /// nghttp2 has refused a value with a blank at an end.
  var hasPaddedValue: Bool = false
}

/// An nghttp2 session that takes messages and never answers them.
final class ReferenceSession {
  private var session: OpaquePointer?
  private var section: [PlainField] = []
  private var outcome: FrameOutcome = FrameOutcome()

  init(isServer: Bool) {
    var callbacks: OpaquePointer?
    nghttp2_session_callbacks_new(&callbacks)
    defer { nghttp2_session_callbacks_del(callbacks) }
    nghttp2_session_callbacks_set_on_begin_headers_callback(callbacks) { _, _, context in
      ReferenceSession.with(context) { $0.section = [] }
    }
    nghttp2_session_callbacks_set_on_header_callback(callbacks) { _, _, name, nameCount, value, valueCount, _, context in
      let field = PlainField(
        name: Array(UnsafeBufferPointer(start: name, count: nameCount)),
        value: Array(UnsafeBufferPointer(start: value, count: valueCount)))
      return ReferenceSession.with(context) { $0.section.append(field) }
    }
    // Otherwise an invalid field is dropped without a word.
    nghttp2_session_callbacks_set_on_invalid_header_callback(callbacks) { _, _, _, _, bytes, count, _, context in
      let value = UnsafeBufferPointer(start: bytes, count: count)
      let ends: [UInt8] = Array(value.prefix(1)) + Array(value.suffix(1))
      _ = ReferenceSession.with(context) { $0.outcome.hasPaddedValue = ends.contains(9) || ends.contains(32) }
      return NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE.rawValue
    }
    nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks) { _, _, _, data, count, context in
      ReferenceSession.with(context) { $0.outcome.body += UnsafeBufferPointer(start: data, count: count) }
    }
    nghttp2_session_callbacks_set_on_frame_recv_callback(callbacks) { _, frame, context in
      ReferenceSession.with(context) { if let head = frame?.pointee.hd { $0.arrived(head) } }
    }
    nghttp2_session_callbacks_set_on_frame_send_callback(callbacks) { _, frame, context in
      ReferenceSession.with(context) { if let head = frame?.pointee.hd { $0.sent(head) } }
    }
    let context = Unmanaged.passUnretained(self).toOpaque()
    _ = (isServer ? nghttp2_session_server_new : nghttp2_session_client_new)(&session, callbacks, context)
    let setting = isServer ? NGHTTP2_SETTINGS_ENABLE_CONNECT_PROTOCOL : NGHTTP2_SETTINGS_ENABLE_PUSH
    nghttp2_submit_settings(
      session, 0, [nghttp2_settings_entry(settings_id: Int32(setting.rawValue), value: isServer ? 1 : 0)], 1)
    sendAll()
  }

  deinit { nghttp2_session_del(session) }

  private static func with(_ context: UnsafeMutableRawPointer?, _ body: (ReferenceSession) -> Void) -> Int32 {
    if let context { body(Unmanaged<ReferenceSession>.fromOpaque(context).takeUnretainedValue()) }
    return 0
  }

  /// Sends a request without a body.
  func request(_ method: StaticString) {
    let fields: [(StaticString, StaticString)] = [
      (":method", method), (":scheme", "http"), (":path", "/"), (":authority", "a"),
    ]
    let list = fields.map { name, value in
      nghttp2_nv(
        name: UnsafeMutablePointer(mutating: name.utf8Start), value: UnsafeMutablePointer(mutating: value.utf8Start),
        namelen: name.utf8CodeUnitCount, valuelen: value.utf8CodeUnitCount, flags: 0)
    }
    nghttp2_submit_request(session, nil, list, list.count, nil, nil)
    sendAll()
  }

  func take(_ frame: [UInt8]) -> FrameOutcome {
    outcome = FrameOutcome()
    if nghttp2_session_mem_recv(session, frame, frame.count) < 0 { outcome.endsConnection = true } else { sendAll() }
    return outcome
  }

  private func sendAll() {
    var bytes: UnsafePointer<UInt8>?
    while nghttp2_session_mem_send(session, &bytes) > 0 {}
  }

  private func arrived(_ head: nghttp2_frame_hd) {
    guard head.type <= NGHTTP2_HEADERS.rawValue else { return }
    if head.type == NGHTTP2_HEADERS.rawValue { outcome.fields = section }
    outcome.endsMessage = head.flags & UInt8(NGHTTP2_FLAG_END_STREAM.rawValue) != 0
  }

  private func sent(_ head: nghttp2_frame_hd) {
    if head.type == NGHTTP2_RST_STREAM.rawValue { outcome.resetsStream = true }
    if head.type == NGHTTP2_GOAWAY.rawValue { outcome.endsConnection = true }
  }
}
