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
  /// The Service's selector as it was last seen: another one begins a release.
  public var written: Selector
  /// The promoted workloads when the latest release began.
  public internal(set) var baseline: Selector
  /// Those of the latest release; empty before the first.
  public internal(set) var candidate: Selector = [:]
  /// Percent of the requests that go to the candidate.
  public internal(set) var weight: Int = 0
  /// Why it waits, or why it has ended.
  public var message: String = ""
  /// The id of a request that failed at the candidate.
  public var failedRequest: String?
  /// In milliseconds since 1970, as all moments here. It tells this release from others of the Service.
  public internal(set) var began: UInt64 = 0
  /// Of the last change of phase or weight, or the last stop of a workload of the candidate.
  public internal(set) var changed: UInt64 = 0
  /// Since when the candidate has no healthy endpoint.
  public internal(set) var unhealthySince: UInt64?
  /// The sums up to and with the step `judged`.
  public internal(set) var judges: ReleaseJudges = .init()
  public internal(set) var judged: UInt64 = 0
  /// The attempts of those steps, by the node that made them.
  public internal(set) var callers: [String: UInt64] = [:]
  /// The Service went back to the promoted selector after the release had failed.
  public internal(set) var isReverted: Bool = false

  /// - Parameter selector: of the Service; empty where there is none.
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

  /// This phase and weight with the counts and the sentence of a later judgement, which the log may never get.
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
    /// It is the promoted one.
    case returns
    /// It is wider than the promoted or the failed one, as the selector in files is after `rollout start`. A release would give
    /// requests to old and failed versions, so none begins.
    case isHeldBack
    case begins
  }

  public func effect(of selector: Selector) -> SelectorEffect {
    guard selector != written else { return .nothing }
    if selector.isEmpty || primary.isEmpty { return .resets }
    if selector == primary { return .returns }
    if selector == candidate { return phase.isUnderWay ? .nothing : .begins }
    func includes(_ other: Selector) -> Bool { selector.allSatisfy { other[$0.key] == $0.value } }
    return includes(primary) || phase == .failed && includes(candidate) ? .isHeldBack : .begins
  }

  // MARK: Transitions

  /// Replaces a release that is under way.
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

  /// Gives all requests back to the version that a promotion has replaced. The Service has to select that in the same entry.
  public mutating func undo(because reason: String, at now: UInt64) {
    end(isPromoted: false, because: reason, at: now)
    written = baseline
  }

  mutating func move(to phase: Phase, weight: Int, at now: UInt64) {
    self.phase = phase
    self.weight = weight
    changed = now
  }
}
