import Consensus
import Membership
import Networking
import Primitives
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
    switch frame.kind {
    case .raft:
      raft.receive(frame.body, from: node)
      // A slow leader tells silent voters how far it is, and may have been replaced when they read that.
      if let heard = observer.leader, heard != node, raft.status.leader == node { leadershipChanged() }
    case .membership where !membership.admits(bytes: frame.body.count, from: node): break
    case .registry where !membership.admits(bytes: frame.body.count, from: node): break
    case .membership: membership.receive(frame.body, from: node)
    case .registry: registry.receive(frame.body, from: node)
    case .progress: receiveProgress(frame.body, from: node)
    case .lease: roles.receive(frame.body, from: node)
    case .catchUp: observer.receive(frame.body, from: node, isPaced: !peerClass.speaksForTheLog)
    default: break
    }
  }
}
