import Primitives

/// Chooses the link that carries new frames when there are two to the same peer. Both ends decide alike.
enum LinkPreference {
  struct Candidate: Hashable {
    var dialler: NodeName
    var incarnation: UInt64
    var isReplacement: Bool
    var establishedAt: Instant
  }

  enum Choice: Hashable {
    /// The new link takes over; the old one ends when its calls are answered.
    case replace
    /// The peer has restarted, so the old link is dead.
    case drop
    /// The old link stays in use, and the new one closes once its calls complete.
    case keep
  }

  /// Within this time two links are taken to have been dialled by both ends at once.
  static let simultaneous: Duration = .seconds(10)

  static func choose(existing: Candidate, new: Candidate, local: NodeName, peer: NodeName) -> Choice {
    if new.incarnation != existing.incarnation { return .drop }
    if existing.dialler == new.dialler { return .replace }
    if new.isReplacement, !existing.isReplacement { return .replace }
    if existing.isReplacement, !new.isReplacement { return .keep }
    if new.isReplacement, new.establishedAt - existing.establishedAt > simultaneous { return .replace }
    return new.dialler == min(local, peer) ? .replace : .keep
  }
}
