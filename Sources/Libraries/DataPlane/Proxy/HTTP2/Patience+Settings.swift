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

  func tell(in session: HTTP2Session) {
    func seconds(_ duration: Duration) -> UInt32 { UInt32(min(duration, ReachLimits.patienceMax).inSeconds.rounded(.up)) }
    session.announce(PatienceSettings(present: seconds(present), withOtherInstance: seconds(withOtherInstance)))
  }
}
