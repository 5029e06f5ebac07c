import Consensus
import Primitives
import Transport

/// The class of the node at the other end of a link, as far as this node can know it.
public enum PeerClass: Hashable, Sendable, CaseIterable {
  case control
  /// A node that is not yet in the Raft log, but has authenticated with a key that only control nodes receive.
  case joiningControl
  /// A control node that is being removed. It may still lead or vote, but makes no requests.
  case departingControl
  case worker
  /// A worker node that is joining or leaving, or a node that was just removed.
  case unknown

  /// Classifies a peer as the node `local` sees it.
  package init(of peer: LinkPeer, in control: ControlState, on local: NodeName) {
    let isGone = control.desiredState(of: peer.node) == .gone
    let isAdmitted = control.trust.nodes.contains(peer.node)
    if control.rights.isWorker(peer.node) {
      self = isAdmitted && !isGone ? .worker : .unknown
    } else if isAdmitted {
      self = isGone ? .departingControl : .control
    } else {
      self = !isGone && Self.provesControl(peer.trust, control, local) ? .joiningControl : .unknown
    }
  }

  private static func provesControl(_ trust: LinkTrust?, _ control: ControlState, _ local: NodeName) -> Bool {
    switch trust {
    case .joinSecret, .laterMember: true
    case .token(let id): control.token(JoinTokenID(id)) != nil && control.rights.admissions.terms[JoinTokenID(id)]?.grant == nil
    // Rely on the join token only until this node has the Raft log, which then determines the control nodes.
    case .ownToken: !control.trust.nodes.contains(local)
    case .bundle, nil: false
    }
  }

  /// Whether this node trusts the peer's Raft messages, leases and copies of the log.
  public var speaksForTheLog: Bool { self != .worker && self != .unknown }

  /// The refusal of an act that is reserved for control nodes.
  public func denial(of act: String, to node: NodeName) -> DeniedAction {
    self == .worker
      ? DeniedAction(.node(node), mayNot: act, needs: "the rights of a control node", remedy: Self.workersRemedy(node))
      : DeniedAction(
        .node(node), mayNot: act, needs: "membership of the cluster",
        remedy: "the cluster has not admitted \(node) yet, or is forgetting it; see: mesh-node members")
  }

  public static func workersRemedy(_ node: NodeName) -> String {
    "\(node) is a worker node, so run the command on a control node"
  }
}

extension ClusterRuntime {
  package nonisolated func peerClass(of peer: LinkPeer) -> PeerClass { PeerClass(of: peer, in: view.control, on: local.name) }
}
