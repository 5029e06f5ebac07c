import Consensus
import Transport

/// The log frames that only control nodes may send. Gossip and registry entries are authorized by content, calls by `CallRights`.
enum FrameRights {
  /// The restricted action that the frame attempts, or nil if any peer may send it.
  static func reservedAct(of frame: Frame) -> String? {
    switch frame.kind {
    case .raft: "send Raft messages"
    case .lease: "renew or grant the lease of a role"
    case .catchUp: isRequest(frame.body) ? nil : "send heads, entries or states of the Raft log"
    default: nil
    }
  }

  /// Whether the message is a request. Requests are short, so large messages are ruled out without decoding.
  private static func isRequest(_ body: [UInt8]) -> Bool {
    guard body.count <= ClusterLimits.catchUpRequestBytesMax else { return false }
    switch try? CatchUpMessage(decoding: body) {
    case .pull, .pullState, .askHead: return true
    case .head, .reached, .entries, .unavailable, .state, nil: return false
    }
  }
}
