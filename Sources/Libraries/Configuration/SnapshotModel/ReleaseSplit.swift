import Primitives
import Synchronization
import Telemetry

/// The two groups of a service's workloads during a canary release: the primary and the canary.
public enum ReleaseSide: UInt8, Sendable {
  case primary, canary
}

/// How a cluster splits its requests between the primary and the canary.
public final class ReleaseSplit: Sendable {
  /// The canary's percentage, from 1 to 99.
  public let weight: Int
  /// The canary's version name, such as `v2`.
  public let canaryName: String
  private let slowAfter: Duration?
  private let counts: ReleaseCounts

  public init(weight: Int, canaryName: String, slowAfter: Duration?, counts: ReleaseCounts) {
    self.weight = weight
    self.canaryName = canaryName
    self.slowAfter = slowAfter
    self.counts = counts
  }

  /// Counts each attempt for the side that served it, so that a successful retry at the primary cannot hide a canary failure.
  ///
  /// - Parameters:
  ///   - duration: the time until the response began; nil for a connection.
  ///   - latency: the time by which the two sides are compared; nil uses `duration`.
  public func count(_ side: ReleaseSide, _ answer: AnswerClass, duration: Duration? = nil, latency: Duration? = nil) {
    let bucket = (latency ?? duration).map(Self.bucket)
    let isSlow = if let slowAfter, let duration { duration > slowAfter } else { false }
    counts.sides.withLock { $0[Int(side.rawValue)].add(answer, bucket: bucket, isSlow: isSlow) }
  }

  /// Records the elapsed time of an attempt that has no response yet.
  public func count(_ side: ReleaseSide, waiting time: Duration) {
    counts.sides.withLock { $0[Int(side.rawValue)].durations[Self.bucket(of: time)] &+= 1 }
  }

  private static func bucket(of time: Duration) -> Int {
    RequestMetrics.durationScale.bucket(of: UInt64(max(0, time.nanosecondsClamped)))
  }
}

/// A node's attempt counts for one release, over all workers and clusters, since they were last collected.
public final class ReleaseCounts: Sendable {
  public struct Side: Sendable {
    public private(set) var attempts: UInt32 = 0
    public private(set) var failed: UInt32 = 0
    public private(set) var slow: UInt32 = 0
    public private(set) var redirects: UInt32 = 0
    public private(set) var rejections: UInt32 = 0
    /// The durations of attempts that did not fail, in the buckets of `RequestMetrics.durationScale`.
    public fileprivate(set) var durations: [UInt64] = Array(repeating: 0, count: RequestMetrics.buckets)

    fileprivate mutating func add(_ answer: AnswerClass, bucket: Int?, isSlow: Bool) {
      attempts &+= 1
      switch answer {
      case .success: break
      case .redirect: redirects &+= 1
      case .rejection: rejections &+= 1
      case .failure: failed &+= 1
      }
      if isSlow { slow &+= 1 }
      if let bucket, answer != .failure { durations[bucket] &+= 1 }
    }
  }

  fileprivate let sides: Mutex<[Side]> = Mutex([Side(), Side()])

  public init() {}

  public func take(_ side: ReleaseSide) -> Side { sides.withLock { exchange(&$0[Int(side.rawValue)], with: Side()) } }
}
