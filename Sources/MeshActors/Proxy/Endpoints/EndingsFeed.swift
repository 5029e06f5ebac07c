import Cluster
import Membership
import Primitives
import Proxy

/// Gathers what ends open connections, or spares them, beside the policies.
struct EndingsFeed {
  /// Former holders are forgotten beyond that. Only a range of IPv6 that hosts draw temporary addresses from gets so far.
  private static let holdersMax: Int = 4_096

  /// A node is found dead in little over a second, which a switch or the move of a virtual machine may take. No database fails over so soon.
  private static let deadTime: Duration = .seconds(10)

  /// Time alone will change what is down.
  private(set) var awaitsDeadNode: Bool = false
  private(set) var endings: ConnectionEndings = ConnectionEndings()
  private(set) var floating: FloatingClaims = FloatingClaims()
  private var failover: FailoverFeed = FailoverFeed()
  /// The detached workloads whose registrations have ended.
  private var haveLeft: Set<String> = []

  mutating func followAddresses(_ view: ClusterView) {
    floating.follow(view)
    if endings.holders.count > Self.holdersMax { endings.holders = [:] }
    endings.holders.merge(floating.byAddress.mapValues { $0[0].node.string }) { $1 }
  }

  /// False where the same endpoints are down, or about to be, as before.
  mutating func take(_ change: WorkloadFeed.Change, _ view: ClusterView, at now: Instant) -> Bool {
    failover.take(change)
    var awaits = false
    let down = failover.down { node in
      guard let member = view.member(node), member.state == .dead else { return false }
      if now - member.since < Self.deadTime { awaits = true }
      return now - member.since >= Self.deadTime
    }
    let before = (exchange(&endings.down, with: down), exchange(&awaitsDeadNode, with: awaits))
    return before != (down, awaits)
  }

  mutating func detach(_ workload: String) {
    if endings.detached.count >= WorkloadLimits.workloadsMax { endings.detached.subtract(exchange(&haveLeft, with: [])) }
    endings.detached.insert(workload)
  }

  /// A workload that comes back is judged again, so it cannot keep what it had before.
  mutating func follow(registered: @autoclosure () -> Set<String>) {
    guard !endings.detached.isEmpty, case let registered = registered() else { return }
    endings.detached.subtract(haveLeft.intersection(registered))
    haveLeft = endings.detached.subtracting(registered)
  }

  /// In a process that was replaced. The next process has not heard of the workloads that were detached before its start.
  mutating func adopt(_ present: ConnectionEndings) {
    endings.down = present.down
    endings.holders.merge(present.holders) { $1 }
    endings.detached.formUnion(present.detached)
  }
}
