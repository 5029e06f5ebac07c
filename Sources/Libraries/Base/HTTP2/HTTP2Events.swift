import HTTPCodec

/// The events that a session reports to its connection. The session calls these methods from within `receive`, `send` and
/// `connectionLost`.
///
/// A method may act on the session (respond, write, reset, …), but must not call `receive` or `send` again.
///
/// The events of one stream arrive in this order:
/// 1. On a server, one `requestArrived` or `requestRefused`. On a client, a `responseArrived` for each interim response and one
///    for the final response.
/// 2. Any number of `dataArrived`.
/// 3. One `messageEnded`, unless the message ended with its headers or the stream broke.
/// 4. One `streamClosed`.
///
/// After `streamClosed`, or after the connection calls `reset`, the stream gets no more events and must not be used.
public protocol HTTP2Events: AnyObject {
  /// Called when the normalised request head is in `stream.request`. If `ends`, no body or `messageEnded` follows.
  func requestArrived(_ stream: HTTP2Stream, ends: Bool, on session: HTTP2Session)
  /// A request that is to be answered with `error.status` without being forwarded; `stream.request` is incomplete.
  func requestRefused(_ stream: HTTP2Stream, error: MessageError, on session: HTTP2Session)
  /// A response's head is in `stream.response`. Interim ones (`isInterim`) come before the final one. `ends`: it has no
  /// body and no trailers (`messageEnded` does not follow).
  func responseArrived(_ stream: HTTP2Stream, ends: Bool, on session: HTTP2Session)
  /// Delivers body bytes, valid only during the call. Call `consumed` after forwarding them to reopen the window.
  func dataArrived(_ bytes: UnsafeBufferPointer<UInt8>, _ stream: HTTP2Stream, on session: HTTP2Session)
  /// The peer's message is complete; `trailers`, if any, are valid during the call.
  func messageEnded(_ stream: HTTP2Stream, hasTrailers: Bool, on session: HTTP2Session)
  /// The stream has closed. If its message is not yet complete, the message was truncated.
  func streamClosed(_ stream: HTTP2Stream, _ end: HTTP2StreamEnd, on session: HTTP2Session)
  /// A writer that was told to pause may write again.
  func canWrite(_ stream: HTTP2Stream, on session: HTTP2Session)
  /// The peer takes no new streams; those above `lastStream` were closed as not processed before this call.
  func goAwayReceived(lastStream: Int32, code: HTTP2Code, on session: HTTP2Session)
  /// The peer's settings changed: `availableStreams` and `peerAllowsExtendedConnect` may differ.
  func settingsReceived(on session: HTTP2Session)
  /// The answer to `ping`.
  func pongReceived(_ payload: UInt64, on session: HTTP2Session)
}

extension HTTP2Events {
  public func goAwayReceived(lastStream: Int32, code: HTTP2Code, on session: HTTP2Session) {}
  public func settingsReceived(on session: HTTP2Session) {}
  public func pongReceived(_ payload: UInt64, on session: HTTP2Session) {}
}

public enum HTTP2Role: Hashable, Sendable { case server, client }
