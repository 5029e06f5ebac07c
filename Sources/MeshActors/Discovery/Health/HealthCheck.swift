/// A workload's health check: the probe, its period and its thresholds (Istio, WorkloadGroup `probe`; Kubernetes, readiness
/// probes).
public struct HealthCheck: Sendable, Hashable {
  public enum Method: Sendable, Hashable {
    /// The check passes if the port takes connections.
    case tcp
    /// The check passes if a socket listens on the port. Connecting would start a socket-activated service, and servers
    /// count or log connections that say nothing: MariaDB blocks the host in the end.
    case listening
    /// The check passes if this path answers with 2xx or 3xx.
    case http(path: String)
    /// The check passes if gRPC's health service answers `SERVING`. An empty service means the whole server.
    case grpc(service: String)
    /// The check passes if this command, which the node starts, exits with 0.
    case command([String])

    var sendsRequest: Bool {
      switch self {
      case .http, .grpc: true
      case .tcp, .listening, .command: false
      }
    }
  }

  /// A user and a group of the host.
  public struct Rights: Sendable, Hashable {
    public var user: UInt32
    public var group: UInt32
    public init(user: UInt32, group: UInt32) {
      self.user = user
      self.group = group
    }
  }

  public var method: Method
  /// The port to check; nil for the workload's first port.
  public var port: UInt16?
  /// Whether a listener at any port is enough, since an image can declare ports at which nothing listens.
  public var triesAllPorts: Bool = false
  /// The user and group that a command runs as; nil for those of the node.
  public var rights: Rights?
  public var initialDelay: Duration = .zero
  /// The time between two checks. A workload that is starting or failing is checked sooner.
  public var period: Duration = .seconds(1)
  public var timeout: Duration = .seconds(2)
  /// The consecutive successes that make a workload healthy, and the consecutive failures that make it unhealthy.
  public var successThreshold = 1
  public var failureThreshold = 2

  public init(_ method: Method = .tcp) { self.method = method }
}

/// Counts a workload's consecutive health check results.
struct HealthTally {
  private var successes = 0
  private var failures = 0

  /// Records a probe result. Returns the new verdict if the success or failure threshold is reached.
  mutating func count(_ verdict: HealthVerdict, isHealthy: Bool, _ check: HealthCheck) -> HealthVerdict? {
    switch verdict {
    case .healthy:
      failures = 0
      successes += 1
      return !isHealthy && successes >= check.successThreshold ? .healthy : nil
    case .unhealthy:
      successes = 0
      failures += 1
      return isHealthy && failures >= check.failureThreshold ? verdict : nil
    }
  }

  /// Whether the latest results contradict the published health, so that the next check should come soon.
  func isUndecided(isHealthy: Bool) -> Bool { isHealthy ? failures > 0 : successes > 0 }
}

/// Decides when the failures of a workload that has not been healthy yet are worth a message.
struct FirstFailureReport {
  private var next: ContinuousClock.Instant
  private var pause: Duration
  private var reported: String?

  /// - Parameter gracePeriod: the time before the first report. Most applications listen by then.
  init(from start: ContinuousClock.Instant, gracePeriod: Duration) {
    next = start + gracePeriod
    pause = gracePeriod
  }

  var hasBegun: Bool { reported != nil }

  /// Whether to report this error now. The pause between reports doubles, since a command's output may differ each time.
  mutating func isDue(_ error: String, at now: ContinuousClock.Instant) -> Bool {
    guard now >= next, error != reported else { return false }
    reported = error
    next = now + pause
    pause = min(pause * 2, .seconds(3_600))
    return true
  }
}
