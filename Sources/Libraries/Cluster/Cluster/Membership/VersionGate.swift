import Primitives
import Transport

/// The answer to whether a peer is of 0.3.0 or later.
public enum PeerVersion: Sendable {
  case supported, tooOld, unanswered
}

/// Holds back a peer's frames about the log until its version is known, so that a node before 0.3.0 is sent no configuration.
///
/// The hello and the registry entry of 0.2.0 equal those of 0.3.0, so it takes a call to tell them apart. This goes with the
/// support for 0.3, when a node can refuse every peer whose frames carry no generation.
struct VersionGate {
  enum Step { case pass, hold, holdAndAsk }

  private enum State {
    case asking(held: [Frame])
    case supported, tooOld
  }

  /// The protocols repeat what is dropped beyond this.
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
    // The roll call came with 0.4.0. `recover-quorum` begins with it, and has neither a generation nor actors to ask.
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

  /// Returns the frames that may pass now. Without an answer, the next frame asks again.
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
