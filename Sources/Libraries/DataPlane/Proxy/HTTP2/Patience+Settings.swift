import HTTP2
import Primitives
import Traffic

extension Patience {
  /// Nil for a caller that has told none: a node before 0.6.0, a workload's own proxy, or a node of another site.
  init?(toldIn session: HTTP2Session) {
    guard let told = session.peerPatience else { return nil }
    func duration(_ seconds: UInt32) -> Duration { min(.seconds(max(1, seconds)), ReachLimits.patienceMax) }
    self.init(present: duration(told.present), withOtherInstance: duration(told.withOtherInstance))
  }
}

/// The caller's side of `Patience`. It keeps to what the server's node has been told, so that both ends give up together.
struct ToldPatience {
  private var told: Patience?
  /// The shortest time by which the server's node may be going. A longer one counts once that has acknowledged it.
  private(set) var binding: Duration = ReachLimits.patienceMax

  /// Returns whether the session has something to send.
  mutating func tell(_ patience: Patience, in session: HTTP2Session) -> Bool {
    if let told, session.isAnnouncementAcknowledged { binding = told.present }
    guard exchange(&told, with: patience) != patience else { return false }
    binding = min(binding, patience.present)
    func seconds(_ duration: Duration) -> UInt32 { UInt32(min(duration, ReachLimits.patienceMax).inSeconds.rounded(.up)) }
    session.announce(
      PatienceSettings(present: seconds(patience.present), withOtherInstance: seconds(patience.withOtherInstance)))
    return true
  }
}
