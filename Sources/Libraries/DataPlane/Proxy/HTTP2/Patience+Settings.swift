import HTTP2
import Primitives
import Traffic

extension Patience {
  /// Reads the patience that the caller has announced. Nil if it has announced none, as with a workload's own proxy
  /// or a node of another site.
  init?(toldIn session: HTTP2Session) {
    guard let told = session.peerPatience else { return nil }
    func duration(_ seconds: UInt32) -> Duration { min(.seconds(max(1, seconds)), ReachLimits.patienceMax) }
    self.init(present: duration(told.present), withOtherInstance: duration(told.withOtherInstance))
  }
}

/// Tracks the `Patience` that a caller has announced to the server's node, so that both ends give up together.
struct ToldPatience {
  private var told: Patience?
  /// The shortest patience that the server's node may be applying. A longer value counts only once that node has acknowledged it.
  private(set) var binding: Duration = ReachLimits.patienceMax
  /// Since when the patience has been longer than the one that was told.
  private var longerSince: Instant?

  /// Announces `patience` if it has changed. Returns whether the session now has something to send.
  ///
  /// A moment's suspicion of the other instance must not leave both ends waiting for minutes, so a longer patience has to last first.
  mutating func tell(_ patience: Patience, in session: HTTP2Session, at now: Instant) -> Bool {
    if let told, session.isAnnouncementAcknowledged { binding = told.present }
    let isLonger: Bool = told.map { patience.present > $0.present } ?? false
    longerSince = isLonger ? longerSince ?? now : nil
    if let longerSince, now - longerSince < ReachLimits.outageMin { return false }
    guard exchange(&told, with: patience) != patience else { return false }
    binding = min(binding, patience.present)
    func seconds(_ duration: Duration) -> UInt32 { UInt32(min(duration, ReachLimits.patienceMax).inSeconds.rounded(.up)) }
    session.announce(
      PatienceSettings(present: seconds(patience.present), withOtherInstance: seconds(patience.withOtherInstance)))
    return true
  }
}
