import Cluster
import Membership
import Primitives
import Proxy

/// Collects the inputs, other than policies, that decide whether open connections must be closed.
struct EndingsFeed {
  /// The most holders of floating addresses that are remembered. Only a range of temporary IPv6 addresses has so many.
  private static let holdersMax: Int = 4_096

  /// How long a node must be dead before connections to it are closed. Failure detection takes just over a second, which a switch
  /// outage or VM migration may last, and no database fails over that fast.
  private static let deadTime: Duration = .seconds(10)

  /// Whether a dead node has yet to reach `deadTime`, so that time alone will change which endpoints are down.
  private(set) var awaitsDeadNode: Bool = false
  private(set) var endings = ConnectionEndings()
  private(set) var floating = FloatingClaims()
  private var failover = FailoverFeed()
  /// The detached workloads whose registrations have ended.
  private var haveLeft: Set<String> = []

  mutating func followAddresses(_ view: ClusterView) {
    floating.follow(view)
    if endings.holders.count > Self.holdersMax { endings.holders = [:] }
    endings.holders.merge(floating.holders) { $1 }
  }

  /// Applies a change of the workloads. Returns whether it changes which endpoints are down, or are about to be.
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

  /// Clears the detached state of workloads that have re-registered, so that their connections are checked again.
  mutating func follow(registered: @autoclosure () -> Set<String>) {
    guard !endings.detached.isEmpty, case let registered = registered() else { return }
    endings.detached.subtract(haveLeft.intersection(registered))
    haveLeft = endings.detached.subtracting(registered)
  }

  /// In a replaced process, merges the current process's `ConnectionEndings`. Only this process knows which workloads it
  /// detached.
  mutating func adopt(_ present: ConnectionEndings) {
    endings.down = present.down
    endings.holders.merge(present.holders) { $1 }
    endings.detached.formUnion(present.detached)
  }
}
