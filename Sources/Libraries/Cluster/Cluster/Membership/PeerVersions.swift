import Networking
import Primitives
import Transport

/// Tracks the peers whose frames lack the cluster generation, as those of version 0.3 and older do, and asks for their versions.
/// Confined to the control loop. Remove this type when support for 0.3 ends.
final class PeerVersions {
  private let loop: EventLoop
  private var gate = VersionGate()
  private var ask: ClusterRuntime.AskVersion?
  private(set) var nodesWithoutHealthPoll: Set<NodeName> = []

  init(on loop: EventLoop) { self.loop = loop }

  func start(asking ask: @escaping ClusterRuntime.AskVersion) { self.ask = ask }

  func note(_ frame: Frame, from node: NodeName) {
    if frame.id == 0 { nodesWithoutHealthPoll.insert(node) } else { nodesWithoutHealthPoll.remove(node) }
  }

  /// Whether the frame may be handled now. If the peer has to be asked first, `answered` gets its version later, on the loop.
  func passes(_ frame: Frame, from peer: LinkPeer, answered: @escaping (PeerVersion) -> Void) -> Bool {
    let step = gate.receive(frame, on: peer.link)
    if step == .holdAndAsk, let ask {
      let bound = LoopBound(answered, on: loop)
      Task {
        let version = await ask(peer.node)
        bound.loop.post { bound.value(version) }
      }
    }
    return step == .pass
  }

  /// Records the peer's version and returns the frames to release.
  func learn(_ version: PeerVersion, on link: LinkID) -> [Frame] { gate.learn(version, on: link) }

  func forget(_ link: LinkID) { gate.forget(link) }
}
