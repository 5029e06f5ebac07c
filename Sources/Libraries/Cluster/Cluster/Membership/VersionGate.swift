import Primitives
import Transport

/// Whether a peer runs version 0.3.0 or later, as found by asking it.
public enum PeerVersion: Sendable {
  case supported, tooOld, unanswered
}

/// Buffers a peer's Raft log frames until its version is known, so that nodes older than 0.3.0 receive no configuration.
///
/// Versions 0.2.0 and 0.3.0 send the same Hello and registry entry, so only a remote call can tell them apart. Remove this type
/// when support for 0.3 ends: a node can then refuse every peer whose frames carry no generation.
struct VersionGate {
  enum Step { case pass, hold, holdAndAsk }

  private enum State {
    case asking(held: [Frame])
    case supported, tooOld
  }

  /// The most frames that are buffered. Further ones are dropped, and the protocols retransmit them.
  static let heldMax: Int = 32

  private var states: [LinkID: State] = [:]

  static func denial(of node: NodeName) -> LinkDenial {
    LinkDenial(
      .versionMismatch,
      "\(node) runs a version before 0.3.0; upgrade it to 0.3.0 first: "
        + "install that package on its host, or replace the program there and run mesh-node node reload. "
        + "If it was only joining, start the new program with its token again")
  }

  mutating func receive(_ frame: Frame, on link: LinkID) -> Step {
    // A health poll proves version 0.4.0 or later. `recover-quorum` sends one first, as its version cannot be queried.
    if frame.kind == .rollCall { states[link] = .supported }
    guard [.raft, .lease, .catchUp].contains(frame.kind) else { return .pass }
    switch states[link] {
    case .supported: return .pass
    case .tooOld: return .hold
    case .asking(let held):
      if held.count < Self.heldMax { states[link] = .asking(held: held + [frame]) }
      return .hold
    case nil:
      states[link] = .asking(held: [frame])
      return .holdAndAsk
    }
  }

  /// Records the peer's version and returns the frames to release. If it is still unknown, the next frame retries the query.
  mutating func learn(_ version: PeerVersion, on link: LinkID) -> [Frame] {
    guard case .asking(let held)? = states[link] else { return [] }
    switch version {
    case .supported: states[link] = .supported
    case .tooOld: states[link] = .tooOld
    case .unanswered: states[link] = nil
    }
    return version == .supported ? held : []
  }

  mutating func forget(_ link: LinkID) { states[link] = nil }
}
