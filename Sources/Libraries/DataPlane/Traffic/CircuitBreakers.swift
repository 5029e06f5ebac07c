import Primitives
import SnapshotModel
import Synchronization

/// A cluster's load on this node, counted by all workers. Circuit breakers, retry budgets and ejections apply per node, as
/// Envoy's do per process.
public final class CircuitBreakers: Sendable {
  private let requests = Atomic<Int>(0)
  private let pending = Atomic<Int>(0)
  private let connections = Atomic<Int>(0)
  private let retries = Atomic<Int>(0)
  /// Created on the first use of a retry budget with an interval.
  private let window = Mutex<RequestWindow?>(nil)

  // The number of hosts that outlier detection has ejected.
  let ejected = Atomic<Int>(0)
  let nextSweep: Atomic<UInt64>
  /// A version counter for the set of eligible hosts. A load balancer rebuilds its list when the counter advances.
  let changes = Atomic<UInt64>(0)

  init(now: Instant, interval: Duration?) {
    nextSweep = Atomic((now + (interval ?? TrafficLimits.sweepInterval)).nanoseconds)
  }

  /// The counts now.
  public var current: ClusterLoad {
    ClusterLoad(
      activeRequests: requests.load(ordering: .relaxed), pendingRequests: pending.load(ordering: .relaxed),
      connections: connections.load(ordering: .relaxed), activeRetries: retries.load(ordering: .relaxed))
  }

  // MARK: Retry budget

  /// Notes a request where the budget for retries is a share of all that began within an interval.
  public func note(_ budget: ConnectionPoolPolicy.RetryBudget?, at now: Instant) {
    guard let interval = budget?.interval else { return }
    let window = window.withLock { known in
      let made = known ?? RequestWindow()
      known = made
      return made
    }
    window.began(at: now, interval: interval)
  }

  /// The current counts, including the requests within the retry budget's interval.
  public func current(for budget: ConnectionPoolPolicy.RetryBudget?, at now: Instant) -> ClusterLoad {
    var load = current
    if let interval = budget?.interval {
      load.recentRequests = window.withLock { $0 }?.requests(at: now, interval: interval) ?? 0
    }
    return load
  }

  // MARK: Circuit breakers

  /// Counts a request. Returns false without counting it if `http2MaxRequests` are in flight (503 UO).
  public func beginRequest(_ policy: ConnectionPoolPolicy) -> Bool { Self.take(requests, policy.maxRequests) }
  public func endRequest() { requests.wrappingSubtract(1, ordering: .relaxed) }

  /// Counts one more request that waits for a connection; false when `http1MaxPendingRequests` wait: 503 UO.
  public func beginPending(_ policy: ConnectionPoolPolicy) -> Bool { Self.take(pending, policy.maxPendingRequests) }
  public func endPending() { pending.wrappingSubtract(1, ordering: .relaxed) }

  /// Counts one more connection; false when there are `maxConnections`. `isFirst`: a worker without any connection to the
  /// endpoint gets one all the same, since nothing else would ever serve its requests (Envoy, `ConnPoolImplBase`).
  public func openConnection(_ policy: ConnectionPoolPolicy, isFirst: Bool) -> Bool {
    Self.take(connections, isFirst ? nil : policy.maxConnections)
  }
  public func closedConnection() { connections.wrappingSubtract(1, ordering: .relaxed) }

  public func beginRetry() { retries.wrappingAdd(1, ordering: .relaxed) }
  public func endRetry() { retries.wrappingSubtract(1, ordering: .relaxed) }

  private static func take(_ counter: borrowing Atomic<Int>, _ limit: Int?) -> Bool {
    let count = counter.wrappingAdd(1, ordering: .relaxed).newValue
    guard let limit, count > limit else { return true }
    counter.wrappingSubtract(1, ordering: .relaxed)
    return false
  }
}
