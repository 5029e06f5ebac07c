/// The latest release of a Service that has a Canary.
public struct ReleaseInfo: Codable, Sendable, Equatable {
  public struct Side: Codable, Sendable, Equatable {
    /// The values in which the selectors differ, such as `v2`.
    public var name: String
    public var selector: [String: String]
    /// The percentage of requests that this version currently receives.
    public var weight: Int
    public var healthyWorkloads: Int
    /// The number of request attempts sent to this version since the release began.
    public var requests: UInt64
    public var failures: UInt64
    public var slow: UInt64
    /// Responses with 3xx and with 4xx that are no failures.
    public var redirects: UInt64
    public var rejections: UInt64
    /// The median time until the response began; nil without responses.
    public var p50Milliseconds: Double?
    public var p99Milliseconds: Double?

    public init(
      name: String, selector: [String: String], weight: Int, healthyWorkloads: Int, requests: UInt64, failures: UInt64,
      slow: UInt64, redirects: UInt64, rejections: UInt64, p50Milliseconds: Double? = nil,
      p99Milliseconds: Double? = nil
    ) {
      self.name = name
      self.selector = selector
      self.weight = weight
      self.healthyWorkloads = healthyWorkloads
      self.requests = requests
      self.failures = failures
      self.slow = slow
      self.redirects = redirects
      self.rejections = rejections
      self.p50Milliseconds = p50Milliseconds
      self.p99Milliseconds = p99Milliseconds
    }
  }

  public var namespace: String
  public var service: String
  /// The name of the Canary.
  public var name: String
  /// Initializing, Initialized, Waiting, Progressing, Succeeded or Failed.
  public var phase: String
  public var isUnderWay: Bool
  /// Why the release is waiting, or why it ended.
  public var message: String
  /// The version that was promoted when the release began.
  public var primary: Side
  /// nil before the first release.
  public var canary: Side?
  /// The canary's weights, one after another.
  public var weights: [Int]
  /// The accumulated evidence against the canary. At `doubtMax` the release is rolled back.
  public var doubt: Double
  public var doubtMax: Double
  /// A response that takes longer is slow.
  public var slowMilliseconds: Double?
  /// The id of a request that failed at the canary, for `explain`.
  public var failedRequest: String?
  /// Milliseconds since 1970; nil before the first release.
  public var began: UInt64?
  /// true where the Service went back to the promoted selector after the release had failed.
  public var isReverted: Bool?
  /// What needs attention: routes that bypass the release, or a Service that still selects a failed version.
  public var notes: [String]?

  public init(
    namespace: String, service: String, name: String, phase: String, isUnderWay: Bool, message: String, primary: Side,
    canary: Side? = nil, weights: [Int], doubt: Double, doubtMax: Double, slowMilliseconds: Double? = nil,
    failedRequest: String? = nil, began: UInt64? = nil, isReverted: Bool? = nil, notes: [String]? = nil
  ) {
    self.namespace = namespace
    self.service = service
    self.name = name
    self.phase = phase
    self.isUnderWay = isUnderWay
    self.message = message
    self.primary = primary
    self.canary = canary
    self.weights = weights
    self.doubt = doubt
    self.doubtMax = doubtMax
    self.slowMilliseconds = slowMilliseconds
    self.failedRequest = failedRequest
    self.began = began
    self.isReverted = isReverted
    self.notes = notes
  }

  public var isFailed: Bool { phase == "Failed" }

  public func isOf(version: String) -> Bool { canary?.selector["version"] == version || canary?.name == version }
}

/// Names a Service that has a Canary, or the Canary.
public struct ReleaseName: Codable, Sendable {
  public var namespace: String
  public var name: String
  /// The expected version. The request fails if the latest release is of another one.
  public var to: String?
  /// Proceeds even if the forecast says that calls would break.
  public var force: Bool?
  /// Makes an abort roll back a release that has already been promoted.
  public var undo: Bool?

  public init(namespace: String, name: String) {
    self.namespace = namespace
    self.name = name
  }
}

/// Starts a release. Nil fields keep the Canary's values.
public struct ReleaseRequest: Codable, Sendable {
  public var namespace: String
  public var service: String
  /// Values of the label `version`.
  public var to: String
  public var from: String?
  public var intervalSeconds: UInt64?
  public var stepWeight: UInt64?
  public var maxWeight: UInt64?
  /// Percent.
  public var successRate: Double?
  public var durationMilliseconds: UInt64?
  public var minWorkloads: UInt64?
  /// Narrows the Service's selector even if the forecast says that calls would break.
  public var force: Bool?

  public init(namespace: String, service: String, to: String) {
    self.namespace = namespace
    self.service = service
    self.to = to
  }
}

public struct ReleaseReply: Codable, Sendable {
  public var release: ReleaseInfo
  public var warnings: [String]

  public init(release: ReleaseInfo, warnings: [String]) {
    self.release = release
    self.warnings = warnings
  }
}
