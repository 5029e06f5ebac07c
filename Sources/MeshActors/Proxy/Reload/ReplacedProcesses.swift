import Glibc
import Networking
import Primitives
import Synchronization
import Telemetry

/// The status that a process replaced by a reload reports about itself.
public struct ReplacedStatus: Codable, Sendable, Hashable {
  public var version: String
  /// When the process was replaced, by the monotonic clock that all processes of a host share.
  public var replacedAtNanoseconds: UInt64
  public var connections: Int
  public var servedRevision: UInt64
  /// The remainder of an explicitly set drain time, which also applies to all older processes.
  public var drainSeconds: Double?
  /// Why the process cannot apply configuration updates, if it cannot.
  public var trouble: String?
  /// The time until the process exits, because of `drainSeconds` or `trouble`.
  public var endsInSeconds: Double?

  public init(version: String, replacedAt: Instant, connections: Int, servedRevision: UInt64) {
    self.version = version
    replacedAtNanoseconds = replacedAt.nanoseconds
    self.connections = connections
    self.servedRevision = servedRevision
  }
}

/// The earlier processes of this node that still serve connections.
public final class ReplacedProcesses: Sendable {
  public struct Entry: Sendable {
    public let process: pid_t
    public var replacedAt: Instant
    /// The process's last report; nil before the first. A version that cannot follow changes sends none.
    public var status: ReplacedStatus?
    public var heardAt: Instant
    fileprivate let watched: WatchedProcess
  }

  private struct State {
    var entries: [pid_t: Entry] = [:]
    /// The drain deadlines. Each stays in force after the process that reported it has ended.
    var drains: [(replacedAt: Instant, end: Instant)] = []
    var counters: [MetricFamily] = []
    var offered: FollowedState?
    var offeredNumber: UInt64 = 0
  }

  /// The most replaced processes. Each costs an idle node's memory; most end within hours, as pools renew connections.
  public static let limit: Int = 16
  /// How long a replaced process does not count against the limit, since it may only be finishing its requests.
  private static let settlingTime: Duration = .seconds(5)
  /// How long to wait for a first report. A process that can report has done so by then.
  public static let firstReportTime: Duration = .seconds(3)

  private let state: Mutex<State> = Mutex(State())

  public init() {}

  /// The replaced processes that still run, oldest first.
  public var all: [Entry] {
    state.withLock { state in
      state.entries = state.entries.filter { $0.value.watched.isWatched && !$0.value.watched.hasEnded }
      return state.entries.values.sorted { $0.replacedAt < $1.replacedAt }
    }
  }

  /// What the processes have counted since they were replaced.
  public var counters: [MetricFamily] { state.withLock { $0.counters } }

  public func expect(_ process: pid_t, at now: Instant) {
    state.withLock {
      $0.entries[process] = Entry(process: process, replacedAt: now, heardAt: now, watched: WatchedProcess(process))
    }
  }

  /// Records a process's report. If more than `limit` replaced processes run, it also ends the oldest ones.
  public func note(_ status: ReplacedStatus, counting counters: [MetricFamily], of process: pid_t, at now: Instant) {
    let replacedAt = Instant(nanoseconds: status.replacedAtNanoseconds)
    state.withLock { state in
      let watched = state.entries[process]?.watched ?? WatchedProcess(process)
      state.entries[process] = Entry(process: process, replacedAt: replacedAt, status: status, heardAt: now, watched: watched)
      if !counters.isEmpty { state.counters = MetricFamily.merged([state.counters, counters]) }
      guard let seconds = status.drainSeconds else { return }
      state.drains.removeAll { $0.replacedAt == replacedAt }
      state.drains.append((replacedAt, now + .seconds(min(max(0, seconds), 86_400))))
    }
    let settled = all.filter { now - $0.replacedAt >= Self.settlingTime }
    for entry in settled.dropLast(Self.limit) { kill(entry.process, SIGTERM) }
  }

  /// The deadline for this process to exit, if a later reload has set a drain time.
  public func drainEnd(of status: ReplacedStatus) -> Instant? {
    state.withLock { $0.drains.filter { $0.replacedAt.nanoseconds > status.replacedAtNanoseconds }.map(\.end).min() }
  }

  /// A number that stays the same while the configuration does, so that it is sent only when it has changed.
  public func number(ofConfigurationIn present: FollowedState) -> UInt64 {
    state.withLock { state in
      if state.offered.map(present.hasOtherConfiguration) ?? true {
        state.offered = present
        state.offeredNumber += 1
      }
      return state.offeredNumber
    }
  }

  /// Returns once all processes that can follow changes have rechecked their connections against this revision.
  func awaitServing(revision: UInt64) async throws {
    func lags(_ entry: Entry) -> Bool {
      entry.status.map { $0.servedRevision < revision } ?? (EventLoop.monotonicNow() - entry.replacedAt < Self.firstReportTime)
    }
    while all.contains(where: lags) { try await Task.sleep(for: .milliseconds(20)) }
  }

  /// Ends all replaced processes as the node stops, since nobody would tell them of changes any more.
  public func endAll() { for entry in all { kill(entry.process, SIGTERM) } }
}
