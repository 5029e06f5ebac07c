import CNGHTTP2
import Glibc

/// The library's options. Protections that only some builds have are found by symbol: distributions back-port them without
/// changing the version.
struct SessionOptions {
  /// SETTINGS_NO_RFC7540_PRIORITIES, which the headers of 1.43 lack.
  static let noTreePriorities: nghttp2_settings_id = nghttp2_settings_id(rawValue: 9)

  private(set) var pointer: OpaquePointer?

  init(_ limits: HTTP2Limits) {
    guard nghttp2_option_new(&pointer) == 0 else { return }
    nghttp2_option_set_no_auto_window_update(pointer, 1)
    nghttp2_option_set_no_closed_streams(pointer, 1)
    nghttp2_option_set_max_outbound_ack(pointer, limits.acknowledgements)
    nghttp2_option_set_max_settings(pointer, limits.settings)
    nghttp2_option_set_max_send_header_block_length(pointer, limits.sentHeadBytes)
    nghttp2_option_set_max_deflate_dynamic_table_size(pointer, Int(limits.tableBytes))
    Optionals.shared.setContinuations?(pointer, limits.continuations)
    // Off: the library's own budget counts by a clock of its own, and not the resets that a peer provokes. Ours does.
    Optionals.shared.setResets?(pointer, UInt64(UInt32.max), UInt64(UInt32.max))
  }

  func delete() { nghttp2_option_del(pointer) }

  /// Before 1.49, the library has no priorities of RFC 9218, and all streams take turns anyway. Returns the library's result.
  static func letTakeTurns(_ stream: Int32, in session: OpaquePointer?, isBulk: Bool) -> Int32 {
    // `nghttp2_extpri`: the default urgency or the next lower one, and incremental.
    var priority: (UInt32, Int32) = (isBulk ? 4 : 3, 1)
    return withUnsafeBytes(of: &priority) { Optionals.shared.setPriority?(session, stream, $0.baseAddress, 1) } ?? 0
  }

  private struct Optionals: Sendable {
    typealias SetContinuations = @convention(c) @Sendable (OpaquePointer?, Int) -> Void
    typealias SetResets = @convention(c) @Sendable (OpaquePointer?, UInt64, UInt64) -> Void
    typealias SetPriority = @convention(c) @Sendable (OpaquePointer?, Int32, UnsafeRawPointer?, Int32) -> Int32
    static let shared = Optionals()
    let setPriority: SetPriority?
    let setContinuations: SetContinuations?
    let setResets: SetResets?

    private init() {
      setPriority = dlsym(nil, "nghttp2_session_change_extpri_stream_priority").map { unsafeBitCast($0, to: SetPriority.self) }
      setContinuations = dlsym(nil, "nghttp2_option_set_max_continuations").map {
        unsafeBitCast($0, to: SetContinuations.self)
      }
      setResets = dlsym(nil, "nghttp2_option_set_stream_reset_rate_limit").map {
        unsafeBitCast($0, to: SetResets.self)
      }
    }
  }
}
