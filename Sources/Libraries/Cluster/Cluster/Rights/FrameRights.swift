import Consensus
import Transport

/// The frames about the log that only control nodes may send. Gossip and rows are judged by their content, calls by `CallRights`.
enum FrameRights {
  /// The act that the frame attempts; nil where every peer may send it.
  static func reservedAct(of frame: Frame) -> String? {
    switch frame.kind {
    case .raft: "send Raft messages"
    case .lease: "renew or grant the lease of a role"
    case .catchUp: isRequest(frame.body) ? nil : "send heads, entries or states of the Raft log"
    default: nil
    }
  }

  /// Requests are short, so no entries or states are decoded to find out.
  private static func isRequest(_ body: [UInt8]) -> Bool {
    guard body.count <= ClusterLimits.catchUpRequestBytesMax else { return false }
    switch try? CatchUpMessage(decoding: body) {
    case .pull, .pullState, .askHead: return true
    case .head, .reached, .entries, .unavailable, .state, nil: return false
    }
  }
}
