/// Which side aborted an HTTP/2 stream, and how, as seen by one node.
public struct Interruption: Hashable, Sendable, Codable {
  public enum Peer: String, Hashable, Sendable, Codable { case client, server }

  /// The other end of the stream.
  public let peer: Peer
  /// Such as `RST_STREAM(CANCEL)`. Nil where the connection was dropped without one.
  public let frame: String?
  /// Why the node ended the stream, as a token such as `http2_too_many_resets`. Nil where the peer did.
  public let ownReason: String?

  public init(peer: Peer, frame: String?, ownReason: String? = nil) {
    self.peer = peer
    self.frame = frame
    self.ownReason = ownReason
  }

  /// A description for error responses and `explain`.
  public var text: String {
    guard let ownReason else { return "the \(peer) sent \(frame ?? "no frame")" }
    guard let frame else { return "the node dropped the \(peer) for \(ownReason)" }
    return "the node sent the \(peer) \(frame) for \(ownReason)"
  }

  /// The same for access logs, whose fields have no blanks.
  public var token: String { text.replacing(" ", with: "_") }
}
