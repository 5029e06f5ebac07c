/// How a node finds out whether a workload is well: what to ask, how often, and how many answers decide (Istio, WorkloadGroup
/// `probe`; Kubernetes, readiness probes).
public struct HealthCheck: Sendable, Hashable {
  public enum Method: Sendable, Hashable {
    /// The port takes connections.
    case tcp
    /// A socket listens on the port. A connection would start a socket-activated service.
    case listening
    /// 2xx or 3xx on this path.
    case http(path: String)
    /// `SERVING` by the gRPC health-checking protocol; the empty service is the server as a whole.
    case grpc(service: String)
    /// Exit code 0 of this command, which the node starts.
    case command([String])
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
  /// Where to ask; nil: at the workload's first port.
  public var port: UInt16?
  /// Any port may answer: an image can declare ports at which nothing listens.
  public var triesAllPorts: Bool = false
  /// Whose rights a command has; nil: the node's.
  public var rights: Rights?
  /// Before the first question.
  public var initialDelay: Duration = .zero
  /// Between two questions; a workload that is starting or failing is asked sooner.
  public var period: Duration = .seconds(1)
  /// For one answer.
  public var timeout: Duration = .seconds(2)
  /// Good answers in a row that make a workload healthy, and bad ones that make it unhealthy.
  public var successThreshold = 1
  public var failureThreshold = 2

  public init(_ method: Method = .tcp) { self.method = method }
}

/// What a run of answers says about a workload.
struct HealthTally {
  private var successes = 0
  private var failures = 0

  /// Counts an answer; the verdict when it has just become certain.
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

  /// Answers differ from what is published: the next question comes soon.
  func isUndecided(isHealthy: Bool) -> Bool { isHealthy ? failures > 0 : successes > 0 }
}

/// Decides when the failures of a workload that has not been healthy yet are worth a message.
struct FirstFailureReport {
  private var next: ContinuousClock.Instant
  private var pause: Duration
  private var reported: String?

  /// - Parameter gracePeriod: most applications listen by then.
  init(from start: ContinuousClock.Instant, gracePeriod: Duration) {
    next = start + gracePeriod
    pause = gracePeriod
  }

  var hasBegun: Bool { reported != nil }

  /// The pause doubles, since the output of a command may differ each time.
  mutating func isDue(_ error: String, at now: ContinuousClock.Instant) -> Bool {
    guard now >= next, error != reported else { return false }
    reported = error
    next = now + pause
    pause = min(pause * 2, .seconds(3_600))
    return true
  }
}
