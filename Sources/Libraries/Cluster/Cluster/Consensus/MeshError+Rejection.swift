import Consensus
import Transport

extension MeshError {
  init(_ reason: RejectionReason) {
    switch reason {
    case .notLeader(let hint):
      self.init(.notHolder, "this node is not the Raft leader" + (hint.map { "; \($0) is" } ?? ""))
    case .transferring: self.init(.unavailable, "leadership is being handed over")
    case .overloaded: self.init(.overloaded, "too much waits for a majority of the voters")
    case .tooLarge(let bytes): self.init(.tooLarge, "the change has \(bytes) bytes; at most \(RaftLimits.commandBytesMax)")
    case .changeInProgress: self.init(.conflict, "another change of the voters is in progress", retryable: true)
    case .notCaughtUp: self.init(.conflict, "the node has not caught up yet", retryable: true)
    case .wouldLoseQuorum: self.init(.invalid, "the change would leave fewer live voters than a majority")
    case .invalidChange: self.init(.invalid, "the node is already so, or there are too many")
    }
  }
}
