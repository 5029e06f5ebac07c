import Primitives
import SnapshotModel
import Synchronization

// Ejects hosts of a cluster by the results of all workers' attempts (Envoy, "Outlier detection").
extension CircuitBreakers {
  /// A worker keeps its list of hosts until this changes, so whoever sees the new number has to see the hosts' new state too.
  var version: UInt64 { changes.load(ordering: .acquiring) }
  func changed() { changes.wrappingAdd(1, ordering: .releasing) }

  /// Records an attempt's result for its host. Returns the cause if the host was ejected.
  func report(
    _ result: HostResult, _ host: SharedHost, _ policy: @autoclosure () -> OutlierPolicy?, hosts: Int, at now: Instant
  ) -> EjectionCause? {
    if result == .connectFailed || result == .nodeSilent {
      host.coolDown(at: now)
      changed()
    } else if host.clearConnectFailures() {
      changed()
    }
    guard let policy = policy(), let cause = host.record(result, policy, at: now), !host.isEjected,
      takeEjection(policy, hosts: hosts)
    else { return nil }
    guard host.eject(policy, at: now) else {
      ejected.wrappingSubtract(1, ordering: .relaxed)
      return nil
    }
    changed()
    return cause
  }

  /// Counts one more ejection, if the policy has room for it: (ejected + 1) / hosts must stay within the limit, so 10 % ejects
  /// nothing below ten hosts.
  private func takeEjection(_ policy: OutlierPolicy, hosts: Int) -> Bool {
    let count = ejected.wrappingAdd(1, ordering: .relaxed).newValue
    if count * 100 <= policy.maxEjectionPercent * hosts { return true }
    ejected.wrappingSubtract(1, ordering: .relaxed)
    return false
  }

  /// Ends ejections whose time is over, and ejects hosts that failed too often, when an interval has passed; one worker does it for all.
  func sweepIfDue(_ hosts: @autoclosure () -> [SharedHost], _ policy: @autoclosure () -> OutlierPolicy?, at now: Instant) {
    let due = nextSweep.load(ordering: .relaxed)
    guard now.nanoseconds >= due else { return }
    let hosts = hosts()
    let policy = policy()
    let step = UInt64(max(1, max(.milliseconds(1), policy?.interval ?? TrafficLimits.sweepInterval).nanosecondsClamped))
    let next = (now + .nanoseconds(Int64(clamping: step))).nanoseconds
    guard nextSweep.compareExchange(expected: due, desired: next, ordering: .relaxed).exchanged else { return }
    let intervals = Int(clamping: 1 + (now.nanoseconds - due) / step)
    // Without a policy, clear ejections: an in-flight request may eject a host after outlier detection was removed.
    for host in hosts {
      let hasEjectionEnded: Bool = policy == nil ? host.forgetOutliers() : host.sweep(at: now, intervals: intervals)
      guard hasEjectionEnded else { continue }
      ejected.wrappingSubtract(1, ordering: .relaxed)
      changed()
    }
    if let policy, let limit = policy.failurePercentage { ejectFailing(hosts, policy, limit, at: now) }
  }

  /// Ejects the hosts whose errors in the past interval reach `limit` percent, if enough hosts have had enough
  /// requests to judge.
  private func ejectFailing(_ hosts: [SharedHost], _ policy: OutlierPolicy, _ limit: Int, at now: Instant) {
    let busy = hosts.map { ($0, $0.takeShare()) }.filter { $0.1.results >= TrafficLimits.failureShareRequestsMin }
    guard busy.count >= TrafficLimits.failureShareHostsMin else { return }
    for (host, share) in busy where share.errors * 100 >= limit * share.results && !host.isEjected {
      guard takeEjection(policy, hosts: hosts.count) else { return }
      if host.eject(policy, at: now) { changed() } else { ejected.wrappingSubtract(1, ordering: .relaxed) }
    }
  }

  /// Clears all ejections when the outlier policy changes, as Envoy does when a cluster is replaced.
  func restartOutlierDetection(_ hosts: [SharedHost], interval: Duration?, at now: Instant) {
    for host in hosts where host.forgetOutliers() { changed() }
    nextSweep.store((now + (interval ?? TrafficLimits.sweepInterval)).nanoseconds, ordering: .relaxed)
  }

  /// Counts ejections anew after the hosts have changed.
  func recountEjections(_ hosts: [SharedHost]) { ejected.store(hosts.count { $0.isEjected }, ordering: .relaxed) }
}
