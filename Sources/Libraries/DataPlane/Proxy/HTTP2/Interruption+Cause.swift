import HTTP2
import Traffic

extension Interruption {
  init(_ cause: HTTP2Cause, at peer: Peer) {
    switch cause {
    case .resetByPeer(let code): self.init(peer: peer, frame: "RST_STREAM(\(code))")
    case .goAwayOfPeer(let code): self.init(peer: peer, frame: "GOAWAY(\(code))")
    case .ownReset(let code):
      self.init(peer: peer, frame: "RST_STREAM(\(code))", ownReason: HTTP2Error.Reason.protocolViolation.rawValue)
    case .ownGoAway(let error): self.init(peer: peer, frame: "GOAWAY(\(error.code))", ownReason: error.reason.rawValue)
    case .missedPing: self.init(peer: peer, frame: nil, ownReason: "http2_missed_ping")
    }
  }
}

extension HTTP2Cause {
  /// The code for the client's stream, after a server has broken its response off.
  var codeForClient: HTTP2Code {
    // These codes would make a client treat the response as complete, or resend its request.
    let misleading: [HTTP2Code] = [.noError, .refusedStream, .http11Required]
    guard case .resetByPeer(let code) = self, !misleading.contains(code) else { return .internalError }
    return code
  }
}
