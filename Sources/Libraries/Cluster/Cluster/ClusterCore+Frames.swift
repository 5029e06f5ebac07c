import ActorCluster
import Consensus
import Membership
import Networking
import Transport

extension ClusterCore {
  /// Hands a frame to its driver, if the peer may send it.
  func received(_ frame: Frame, from peer: LinkPeer) {
    let node = peer.node
    membership.feed(.evidenceOfLife(node, at: EventLoop.monotonicNow()))
    let peerClass = PeerClass(of: peer, in: raft.state, on: local.name)
    if !peerClass.speaksForTheLog, let act = FrameRights.reservedAct(of: frame) {
      return denied(peerClass.denial(of: act, to: node))
    }
    // A frame's id is the sender's generation plus one. `SurvivorSurvey` sends zero, and its requests hold in any generation.
    let generation = Generation(max(frame.id, 1) - 1)
    switch frame.kind {
    // Raft terms must not cross cluster generations. A node from an earlier generation first catches up as an observer.
    case .raft where generation != raft.state.generation, .lease where generation != raft.state.generation: break
    case .raft:
      raft.receive(frame.body, from: node)
      roles.renewIfNearlyDue()
      // A slow leader sends its log position to silent voters, and may have been replaced by the time they read it.
      if let heard = observer.leader, heard != node, raft.status.leader == node { leadershipChanged() }
    case .membership where !membership.admits(bytes: frame.body.count, from: node): break
    case .registry where !membership.admits(bytes: frame.body.count, from: node): break
    case .membership: membership.receive(frame.body, from: node)
    case .registry: registry.receive(frame.body, from: node)
    case .progress: receiveProgress(frame.body, from: node)
    case .lease: roles.receive(frame.body, from: node)
    case .catchUp: observer.receive(frame.body, from: node, of: generation, isPaced: !peerClass.speaksForTheLog)
    case .rollCall where membership.admits(bytes: frame.body.count, from: node):
      healthPoll.receive(
        frame.body, from: node, speaksForTheLog: peerClass.speaksForTheLog && generation >= raft.state.generation)
    default: break
    }
  }
}
