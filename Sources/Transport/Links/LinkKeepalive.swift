import Primitives

/// Decides when a link pings its peer and when it times out. Times use the event loop's clock.
///
/// An idle link is pinged rarely, because the membership protocol already probes the nodes. A link that is waiting for a reply
/// is pinged soon. Calls to an unresponsive peer therefore fail as quickly as if every link were pinged constantly.
struct LinkKeepalive: Sendable, Equatable {
  private(set) var heardAt: Instant
  private(set) var askedAt: Instant?
  /// When the first message that may need a reply was written since the peer last sent anything.
  private(set) var unansweredSince: Instant?
  /// When the partly received message began to arrive.
  private(set) var openSince: Instant?

  init(at now: Instant) { heardAt = now }

  mutating func heard(at now: Instant) {
    heardAt = now
    unansweredSince = nil
  }

  mutating func wrote(at now: Instant) { unansweredSince = unansweredSince ?? now }

  mutating func asked(at now: Instant) {
    askedAt = now
    wrote(at: now)
  }

  /// Called after received bytes were decoded: tells whether a message was completed, and whether another one is open.
  mutating func decoded(completed: Bool, isOpen: Bool, at now: Instant) {
    if !isOpen { openSince = nil } else if completed || openSince == nil { openSince = now }
  }

  /// How long a reply from the peer has been outstanding.
  func silence(at now: Instant) -> Duration { unansweredSince.map { now - $0 } ?? .zero }

  /// Whether to ping now. When both sides are idle, the side that dialled pings, which also measures the round trip.
  func isDue(at now: Instant, isDialler: Bool, gracePeriod: Duration = .zero) -> Bool {
    guard let askedAt else { return true }
    if let since = unansweredSince {
      return now - since >= LinkLimits.responseTimeout + gracePeriod / 4 && now - askedAt >= gracePeriod / 4
    }
    let rest: Duration = LinkLimits.restInterval + gracePeriod
    return isDialler ? now - askedAt >= rest : now - heardAt >= rest + LinkLimits.restLead
  }

  /// Why the link has to end, or nil.
  func complaint(at now: Instant, gracePeriod: Duration = .zero) -> Link.End? {
    if silence(at: now) >= LinkLimits.silenceTimeout + gracePeriod {
      return .failed("nothing was heard for \(LinkLimits.silenceTimeout + .seconds(gracePeriod.components.seconds))", .timedOut)
    }
    if let openSince, now - openSince >= LinkLimits.frameTimeout + gracePeriod {
      return .failed("a frame took longer than \(LinkLimits.frameTimeout)")
    }
    return nil
  }
}
