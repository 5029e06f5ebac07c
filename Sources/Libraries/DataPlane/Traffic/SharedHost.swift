import Primitives
import SnapshotModel
import Synchronization

/// The result of one attempt, for outlier detection.
public enum HostResult: Hashable, Sendable {
  case response(status: UInt16)
  /// No connection came about.
  case connectFailed
  /// The connection broke, or the try timed out, after it was made.
  case localOriginFailure
  /// The way to the endpoint's node has failed. The endpoint rests, and outlier detection counts nothing.
  case nodeSilent
}

/// Which counter ejected an endpoint.
public enum EjectionCause: String, Hashable, Sendable, Codable {
  case consecutive5xx, consecutiveGatewayErrors, consecutiveLocalOriginFailures
}

/// The state of an endpoint that the workers of this node share: active requests, and results for outlier detection.
///
/// Every field is a relaxed atomic, because each is a count or a moment that is true by itself; a request takes no lock.
public final class SharedHost: Sendable {
  /// The counters of consecutive failures.
  private enum Counter { case serverErrors, gatewayErrors, localFailures }

  public let key: UInt64
  /// The number of requests in flight.
  private let requests = Atomic<Int>(0)

  // Outlier detection (Istio, DestinationRule). Moments are nanoseconds of an `Instant`; 0 is none.
  private let serverErrors = Atomic<Int>(0)
  private let gatewayErrors = Atomic<Int>(0)
  private let localFailures = Atomic<Int>(0)
  /// The results and errors in the current interval, counted only if ejection by failure percentage is on.
  private let results = Atomic<Int>(0)
  private let errors = Atomic<Int>(0)
  private let ejectedUntil = Atomic<UInt64>(0)
  /// Ejections so far; each makes the next one longer, each interval without one makes it shorter again.
  private let ejections = Atomic<Int>(0)

  // Connection failures, which cause a short cooldown even without any configuration.
  private let connectFailures = Atomic<Int>(0)
  private let coolsUntil = Atomic<UInt64>(0)

  // When slow start began. It is written only while load tables are built, which never happens concurrently.
  private let warmsSince: Atomic<UInt64>
  private let isHealthy: Atomic<Bool>

  /// - Parameter warmsSince: when slow start began; nil for endpoints that were there from the start.
  init(_ endpoint: Endpoint, warmsSince: Instant?) {
    key = endpoint.key
    isHealthy = Atomic(endpoint.health == .healthy)
    self.warmsSince = Atomic(endpoint.health == .healthy ? warmsSince?.nanoseconds ?? 0 : 0)
  }

  /// Applies the health that the endpoint's node reports. Returns true if that ended an ejection or a cooldown.
  func adopt(_ health: EndpointHealth, at now: Instant) -> Bool {
    let wasHealthy = isHealthy.exchange(health == .healthy, ordering: .relaxed)
    guard health == .healthy, !wasHealthy else { return false }
    // A host that its node reports healthy again enters slow start, and its earlier failures are forgotten (Envoy,
    // `successful_active_health_check_uneject_host`).
    warmsSince.store(now.nanoseconds, ordering: .relaxed)
    clearConnectFailures()
    return endEjection()
  }

  /// Forgets all that an outlier policy has counted; true when it ended an ejection.
  func forgetOutliers() -> Bool {
    ejections.store(0, ordering: .relaxed)
    _ = takeShare()
    return endEjection()
  }

  private func endEjection() -> Bool {
    clearCounters()
    return ejectedUntil.exchange(0, ordering: .relaxed) != 0
  }

  // MARK: Load

  var active: Int { max(0, requests.load(ordering: .relaxed)) }
  func began() { requests.wrappingAdd(1, ordering: .relaxed) }
  func ended() { requests.wrappingSubtract(1, ordering: .relaxed) }

  // MARK: Evidence

  var isEjected: Bool { ejectedUntil.load(ordering: .relaxed) != 0 }

  /// When the cooldown after failed connections ends; nil if there is none.
  func rest(at now: Instant) -> Instant? {
    let until = coolsUntil.load(ordering: .relaxed)
    return until > now.nanoseconds ? Instant(nanoseconds: until) : nil
  }

  func warmingSince() -> Instant? {
    let since = warmsSince.load(ordering: .relaxed)
    return since == 0 ? nil : Instant(nanoseconds: since)
  }

  /// Counts a result. If a counter reaches its threshold, resets it and returns the ejection cause.
  ///
  /// A failure without a response counts as both a server error and a gateway error, unless the policy counts
  /// such failures apart.
  func record(_ result: HostResult, _ policy: OutlierPolicy, at now: Instant) -> EjectionCause? {
    if policy.failurePercentage != nil, result != .nodeSilent { note(result, policy) }
    switch result {
    case .nodeSilent: return nil
    case .response(let status):
      clear(.localFailures)
      let isListed = policy.errorCodes.isEmpty || policy.errorCodes.contains(status)
      if isListed, (502...504).contains(status) {
        if reaches(.gatewayErrors, policy.consecutiveGatewayErrors) { return .consecutiveGatewayErrors }
      } else {
        clear(.gatewayErrors)
      }
      guard policy.errorCodes.isEmpty ? status >= 500 : isListed else {
        clear(.serverErrors)
        return nil
      }
      return reaches(.serverErrors, policy.consecutive5xx) ? .consecutive5xx : nil
    case .connectFailed, .localOriginFailure:
      if let limit = policy.consecutiveLocalOriginFailures {
        return reaches(.localFailures, limit) ? .consecutiveLocalOriginFailures : nil
      }
      let isGatewayLimit = reaches(.gatewayErrors, policy.consecutiveGatewayErrors)
      if reaches(.serverErrors, policy.consecutive5xx) { return .consecutive5xx }
      return isGatewayLimit ? .consecutiveGatewayErrors : nil
    }
  }

  private func note(_ result: HostResult, _ policy: OutlierPolicy) {
    if case .response(let status) = result {
      results.wrappingAdd(1, ordering: .relaxed)
      let isError = policy.errorCodes.isEmpty ? status >= 500 : policy.errorCodes.contains(status)
      if isError { errors.wrappingAdd(1, ordering: .relaxed) }
    } else if policy.consecutiveLocalOriginFailures == nil {
      results.wrappingAdd(1, ordering: .relaxed)
      errors.wrappingAdd(1, ordering: .relaxed)
    }
  }

  /// The counts since the last call.
  func takeShare() -> (results: Int, errors: Int) {
    (results.exchange(0, ordering: .relaxed), errors.exchange(0, ordering: .relaxed))
  }

  /// Increments a counter of consecutive failures. If it reaches the limit, resets it and returns true.
  private func reaches(_ counter: Counter, _ limit: Int?) -> Bool {
    let count = withCounter(counter) { $0.wrappingAdd(1, ordering: .relaxed).newValue }
    guard let limit, limit > 0, count >= limit else { return false }
    clear(counter)
    return true
  }

  private func clearCounters() {
    clear(.serverErrors)
    clear(.gatewayErrors)
    clear(.localFailures)
  }

  /// Resets a counter only if it is non-zero, so that a healthy host's cache line is not invalidated.
  private func clear(_ counter: Counter) {
    withCounter(counter) { if $0.load(ordering: .relaxed) != 0 { $0.store(0, ordering: .relaxed) } }
  }

  private func withCounter<Result>(_ counter: Counter, _ body: (borrowing Atomic<Int>) -> Result) -> Result {
    switch counter {
    case .serverErrors: body(serverErrors)
    case .gatewayErrors: body(gatewayErrors)
    case .localFailures: body(localFailures)
    }
  }

  /// Ejects the host for the base time × its ejection count, within limits. False if another worker was first.
  func eject(_ policy: OutlierPolicy, at now: Instant) -> Bool {
    let count = ejections.load(ordering: .relaxed) + 1
    let longest = max(policy.baseEjectionTime, TrafficLimits.ejectionTimeMax)
    let time = min(longest, policy.baseEjectionTime * min(count, TrafficLimits.ejectionFactorMax))
    let until = max(1, (now + time).nanoseconds)
    guard ejectedUntil.compareExchange(expected: 0, desired: until, ordering: .relaxed).exchanged else { return false }
    ejections.wrappingAdd(1, ordering: .relaxed)
    clearCounters()
    return true
  }

  /// Ends the host's ejection if it has expired, and returns true if so. Called by the periodic sweep.
  func sweep(at now: Instant, intervals: Int) -> Bool {
    let until = ejectedUntil.load(ordering: .relaxed)
    guard until != 0 else {
      let count = ejections.load(ordering: .relaxed)
      if count > 0 { ejections.store(max(0, count - intervals), ordering: .relaxed) }
      return false
    }
    guard now.nanoseconds >= until else { return false }
    return ejectedUntil.compareExchange(expected: until, desired: 0, ordering: .relaxed).exchanged
  }

  /// Starts or extends the cooldown of a host that refuses connections. Simultaneous failures count once.
  func coolDown(at now: Instant) {
    let old = coolsUntil.load(ordering: .relaxed)
    guard old <= now.nanoseconds else { return }
    let failures = connectFailures.load(ordering: .relaxed)
    let pause = TrafficLimits.connectCooldown.delay(afterEarlierFailures: Int(failures))
    if coolsUntil.compareExchange(expected: old, desired: (now + pause).nanoseconds, ordering: .relaxed).exchanged {
      connectFailures.wrappingAdd(1, ordering: .relaxed)
    }
  }

  /// Returns true if the host was in cooldown.
  @discardableResult
  func clearConnectFailures() -> Bool {
    guard connectFailures.load(ordering: .relaxed) != 0 else { return false }
    connectFailures.store(0, ordering: .relaxed)
    coolsUntil.store(0, ordering: .relaxed)
    return true
  }
}
