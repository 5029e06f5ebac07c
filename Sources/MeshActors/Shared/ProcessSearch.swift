import Cluster
import Glibc
import Networking
import Primitives
import Synchronization

/// Looks through /proc for a process of one user.
///
/// Any user can cause a search on a proxy thread, by connecting or listening. So searches that find nothing are rationed by user.
enum ProcessSearch {
  private static let debts: Mutex<SearchDebts> = Mutex(SearchDebts())

  /// Nil if the user has no such process, or has used up its searches.
  static func first(of user: uid_t, where isWanted: (CallingProcess) -> Bool) -> CallingProcess? {
    guard debts.withLock({ $0.allows(user, at: EventLoop.monotonicNow()) }) else { return nil }
    let began = threadTime
    for id in fileNames(in: "/proc").lazy.compactMap({ pid_t($0) }) {
      // The directory belongs to the effective user, and asking for that is cheaper than reading a file.
      var status = stat()
      if stat("/proc/\(id)", &status) == 0, status.st_uid == user, isWanted(CallingProcess(id: id)) {
        return CallingProcess(id: id)
      }
    }
    debts.withLock { $0.charge(user, threadTime - began, at: EventLoop.monotonicNow()) }
    return nil
  }

  private static var threadTime: Duration {
    var time = timespec()
    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time)
    return .seconds(time.tv_sec) + .nanoseconds(time.tv_nsec)
  }
}

/// Limits the share of CPU time that each user's failed searches take.
struct SearchDebts {
  private var paidAt: [uid_t: Instant] = [:]

  mutating func allows(_ user: uid_t, at now: Instant) -> Bool {
    paidAt = paidAt.filter { $0.value > now }
    guard let end = paidAt[user] else { return paidAt.count < WorkloadLimits.searchDebtorsMax }
    return end - now < WorkloadLimits.searchDebtMax
  }

  mutating func charge(_ user: uid_t, _ time: Duration, at now: Instant) {
    paidAt[user] = max(paidAt[user] ?? now, now) + time * WorkloadLimits.searchDebtFactor
  }
}
