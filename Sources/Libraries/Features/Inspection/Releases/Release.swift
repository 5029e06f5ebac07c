import Primitives

/// The record of a Canary in the log: which workloads stand behind its Service, and how far the latest release has come.
///
/// Nodes of other versions read it: fields are appended.
public struct Release: Hashable, Sendable {
  public typealias Selector = [String: String]

  /// As Flagger names them.
  public enum Phase: String, Sendable, CaseIterable {
    case initializing = "Initializing"
    case initialized = "Initialized"
    case waiting = "Waiting"
    case progressing = "Progressing"
    case succeeded = "Succeeded"
    case failed = "Failed"

    public var isUnderWay: Bool { self == .waiting || self == .progressing }
  }

  /// The name of the Canary.
  public var canary: String
  public internal(set) var phase: Phase
  /// The last observed selector of the Service. Changing it starts a release.
  public var written: Selector
  /// The promoted workloads when the latest release began.
  public internal(set) var baseline: Selector
  /// The selector of the latest release's new workloads; empty before the first release.
  public internal(set) var candidate: Selector = [:]
  /// Percent of the requests that go to the candidate.
  public internal(set) var weight: Int = 0
  /// Why the release is waiting, or why it ended.
  public var message: String = ""
  /// The id of a request that failed at the candidate.
  public var failedRequest: String?
  /// The start time, which also identifies the release within its Service. All times are milliseconds since 1970.
  public internal(set) var began: UInt64 = 0
  /// The time of the last change of phase or weight, or of the last stop of a candidate workload.
  public internal(set) var changed: UInt64 = 0
  /// Since when the candidate has no healthy endpoint.
  public internal(set) var unhealthySince: UInt64?
  /// Since when an objection to the candidate has held the release without a break.
  public internal(set) var heldSince: UInt64?
  /// The last time step in which the candidate was worse than the baseline.
  public internal(set) var worseStep: UInt64 = 0
  /// The test statistics up to and including the step `judged`.
  public internal(set) var judges = ReleaseJudges()
  public internal(set) var judged: UInt64 = 0
  /// The number of attempts in the evaluated time steps, by calling node.
  public internal(set) var callers: [String: UInt64] = [:]
  /// The Service went back to the promoted selector after the release had failed.
  public internal(set) var isReverted: Bool = false

  /// - Parameter selector: the Service's selector; empty if it has none.
  public init(canary: String, selector: Selector) {
    self.canary = canary
    written = selector
    baseline = selector
    phase = selector.isEmpty ? .initializing : .initialized
    if selector.isEmpty { message = "there is no Service with a selector" }
  }

  /// The workloads that get all requests but the candidate's.
  public var primary: Selector { phase == .succeeded ? candidate : baseline }

  /// `v1` and `v2`: the values in which the selectors differ.
  public var names: (baseline: String, candidate: String) {
    func name(_ own: Selector, beside other: Selector) -> String {
      let values = own.filter { other[$0.key] != $0.value }.sorted { $0.key < $1.key }.map(\.value)
      return values.isEmpty ? "the others" : values.joined(separator: ",")
    }
    guard !baseline.isEmpty else { return ("nothing", "") }
    guard !candidate.isEmpty else { return (baseline["version"] ?? name(baseline, beside: [:]), "") }
    return (name(baseline, beside: candidate), name(candidate, beside: baseline))
  }

  /// What to do while the Service has a selector that was not promoted and no release is under way; otherwise nil.
  public func remedy(forSelector selector: Selector) -> String? {
    guard phase == .failed, !selector.isEmpty, selector != primary else { return nil }
    let selected = selector == candidate ? names.candidate : "a version that was not promoted"
    let labels = primary.map { "\($0.key): \($0.value)" }.sorted().joined(separator: ", ")
    return "the Service still selects \(selected), which gets all requests if the Canary is deleted; "
      + "apply the Service with the selector {\(labels)}"
  }

  /// Returns a copy with the counts and message of a later evaluation, which may never reach the Raft log.
  public func counted(as judged: Release) -> Release {
    var release = self
    release.judges = judged.judges
    release.judged = judged.judged
    release.callers = judged.callers
    release.message = judged.message
    release.isReverted = judged.isReverted
    return release
  }

  /// What a change of the Service's selector does.
  public enum SelectorEffect: Sendable {
    case nothing
    /// There is no selector to compare with.
    case resets
    /// The new selector is the promoted one.
    case returns
    /// The new selector is wider than the promoted or failed one, as the selector in manifests is after `rollout start`. No
    /// release starts, since it would send requests to old and failed versions.
    case isHeldBack
    case begins
  }

  public func effect(of selector: Selector) -> SelectorEffect {
    guard selector != written else { return .nothing }
    if selector.isEmpty || primary.isEmpty { return .resets }
    if selector == primary { return .returns }
    if selector == candidate { return phase.isUnderWay ? .nothing : .begins }
    func includes(_ other: Selector) -> Bool { selector.allSatisfy { other[$0.key] == $0.value } }
    let isHeldBack = includes(primary) || (phase == .failed && includes(candidate))
    return isHeldBack ? .isHeldBack : .begins
  }

  // MARK: Transitions

  /// Starts a release, replacing any that is in progress.
  public mutating func begin(_ selector: Selector, at now: UInt64) {
    var next = Release(canary: canary, selector: primary)
    next.written = written
    next.candidate = selector
    next.phase = .waiting
    next.began = max(now, began + 1)
    next.changed = now
    next.message = "about to begin"
    next.judged = max(1, CallSeriesSteps.step(at: now).number) - 1
    self = next
  }

  public mutating func end(isPromoted: Bool, because reason: String, at now: UInt64) {
    unhealthySince = nil
    move(to: isPromoted ? .succeeded : .failed, weight: 0, at: now)
    message = reason
  }

  /// Gives all requests back to the version that a promotion has replaced. The same Raft entry must make the Service select it.
  public mutating func undo(because reason: String, at now: UInt64) {
    end(isPromoted: false, because: reason, at: now)
    written = baseline
  }

  mutating func move(to phase: Phase, weight: Int, at now: UInt64) {
    self.phase = phase
    self.weight = weight
    changed = now
    heldSince = nil
  }
}
