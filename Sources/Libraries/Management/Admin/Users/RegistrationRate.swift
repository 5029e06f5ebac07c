import Glibc
import Primitives
import Synchronization

/// Bounds how often each user with a grant registers a workload.
final class RegistrationRate: Sendable {
  /// For each user, the time at which the burst allowance is fully refilled.
  private let fullAt = Mutex<[uid_t: Instant]>([:])

  func admits(_ user: uid_t, at now: Instant) -> Bool {
    let interval = Duration.seconds(1) / GrantLimits.registrationsPerSecond
    return fullAt.withLock { fullAt in
      let next = max(fullAt[user] ?? now, now) + interval
      guard next - now <= interval * GrantLimits.registrationsAtOnce else { return false }
      fullAt[user] = next
      return true
    }
  }
}
