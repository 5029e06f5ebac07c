import CLinux
import Cluster
import Consensus
import Networking
import Primitives
import Proxy
import Synchronization

/// Knows how earlier processes ended, and writes a crash record where no signal handler can: for a stuck compiler or an imminent
/// OOM kill. It checks from the control loop, which compilation never blocks.
public final class CrashWatch: Sendable {
  private struct State {
    /// The revision that a crash is blamed on; 0 for none, as during a trial.
    var revision: UInt64 = 0
    /// The last revision before it that is not under suspicion.
    var previous: UInt64 = 0
    /// Ages are sums of check intervals, so that a stopped process or a suspended host does not count as stuck.
    var age = Duration.zero
    var revisionAge = Duration.zero
    /// How long the compiler's present round has taken; nil between two rounds.
    var roundAge: Duration?
    /// The filter that was running at every check during this compiler round.
    var roundFilter: String?
    var leftOut: [String]?
    /// The record that the file has for this process, in case it is killed now.
    var own: CrashRecord?
    var hasDeaths: Bool
    var isClosed = false
    /// The timer for the next check while the node is idle. A new revision cancels it.
    var restingLook: TimerToken?

    var isStuck: Bool { (roundAge ?? .zero) >= SafeStartLimits.notReadyAfter }
  }

  let safeStart: SafeStart?
  private let path: String
  private let file: CrashFile?
  private let loop: EventLoop
  private let tell: @Sendable (Notice) -> Void
  private let state: Mutex<State>
  private let suspectBytes = min(SafeStartLimits.suspectBytes, MemoryGauge.limit() / 4)

  public init(directory: String, loop: EventLoop, tell: @escaping @Sendable (Notice) -> Void) {
    path = "\(directory)/crashes"
    self.loop = loop
    self.tell = tell
    do { file = try CrashFile(path: path, kills: Self.kills) } catch {
      file = nil
      tell(.bad("crashes of this process will not lead to a safe start: \(error)"))
    }
    let deaths = file?.deaths ?? []
    safeStart = SafeStart(after: deaths)
    state = Mutex(State(leftOut: safeStart.map { _ in [] }, hasDeaths: !deaths.isEmpty))
    for death in deaths { tell(.bad("an earlier process of this node ended \(death)")) }
    loop.post { [weak self] in self?.look(after: .zero) }
  }

  private static var kills: CrashRecord.KillCount? {
    MemoryGauge.kills.map { CrashRecord.KillCount(boot: $0.boot, count: $0.count) }
  }

  // MARK: Called by SnapshotPublisher

  /// - Parameter isTrial: whether the round compiles a trial. A crash then blames no revision, since the restart ends the trial.
  func roundBegan(with control: ControlState, isTrial: Bool) {
    cl_use_signal_stack()
    state.withLock { state in
      state.roundAge = .zero
      state.roundFilter = nil
      let revision = isTrial ? 0 : control.revision.number
      guard revision != state.revision else { return }
      // If this process has not compiled an earlier revision, the history tells which one came before.
      let compiledEarlierRevision = state.revision > 0 && state.revision < revision
      state.previous =
        compiledEarlierRevision ? state.revision : control.revisions.all.last?.previous.number ?? max(1, revision) - 1
      state.revision = revision
      state.revisionAge = .zero
      cl_crash_set_revision(revision, state.previous)
      guard let look = state.restingLook.take() else { return }
      loop.post { [weak self, loop] in
        loop.cancel(look)
        self?.look(after: .zero)
      }
    }
  }

  /// - Parameter leftOut: the objects and filters that a safe start omits; nil when everything is served.
  func roundEnded(leftOut: [String]?) {
    let before = state.withLock { state in
      defer {
        state.roundAge = nil
        state.leftOut = leftOut
      }
      if state.own?.kind == .stuck { record(nil, &state) }
      if state.leftOut != nil, leftOut == nil { forgetDeaths(&state) }
      return state
    }
    if before.isStuck { tell(.good("revision \(before.revision) is served now")) }
    guard leftOut != before.leftOut else { return }
    tell(safeStartReason(leftOut).map { .bad($0) } ?? .good("the safe start is over: the whole configuration is served"))
  }

  func close() {
    state.withLock { state in
      state.isClosed = true
      record(nil, &state)
    }
  }

  /// Runs `body` under a label, so that a crash in it is not blamed on a stored object.
  static func excusing<Result>(_ work: StaticString, _ body: () -> Result) -> Result {
    cl_crash_set_excuse(UnsafeRawPointer(work.utf8Start).assumingMemoryBound(to: CChar.self))
    defer { cl_crash_set_excuse(nil) }
    return body()
  }

  // MARK: Readiness

  public var reasonsNotReady: [String] {
    let state = state.withLock { $0 }
    return [stuckReason(state), safeStartReason(state.leftOut)].compactMap { $0 }
  }

  private func stuckReason(_ state: State) -> String? {
    guard state.isStuck else { return nil }
    if state.revision == 0 { return "the compiler is stuck at a change on trial; restart the node, and it leaves that out" }
    let remedy =
      state.own?.kind == .stuck ? "; kill the node and start it again, and it leaves out what that revision has changed" : ""
    return "the compiler is stuck at revision \(state.revision), so no further change is served\(remedy)"
  }

  private func safeStartReason(_ leftOut: [String]?) -> String? {
    guard let leftOut, let safeStart else { return nil }
    let names = leftOut.listed(atMost: SafeStartLimits.namesShown)
    return "safe start without \(leftOut.isEmpty ? "the changes of revision \(safeStart.revision)" : names): "
      + "the node kept dying, last \(safeStart.lastDeath). Calls that an access control among them would check are refused. "
      + "Change or delete the object, or roll back (mesh-node history); to try it again as it is, delete \(path) and restart the node"
  }

  // MARK: Looking

  /// Updates this process's crash record, and schedules the next check. `interval` is the time since the last check.
  private func look(after interval: Duration) {
    let filter = cl_crash_running_filter().map { String(cString: $0) }
    let kills = MemoryGauge.residentBytes() >= suspectBytes ? Self.kills : nil
    let (before, now) = state.withLock { state in
      let before = state
      if !state.isClosed { advance(&state, by: interval, in: filter, kills) }
      return (before, state)
    }
    if now.isClosed { return }
    if let reason = stuckReason(now), reason != stuckReason(before) { tell(.bad(reason)) }
    let isRevisionNew = now.revisionAge < SafeStartLimits.closeLookTime
    let next = isRevisionNew ? SafeStartLimits.closeLookInterval : SafeStartLimits.lookInterval
    let isAtRest = !isRevisionNew && now.roundAge == nil && kills == nil
    guard isAtRest else {
      loop.schedule(after: next) { [weak self] in self?.look(after: next) }
      return
    }
    let token: TimerToken = loop.schedule(after: SafeStartLimits.restingLookInterval) { [weak self] in
      // If the timer token is gone, a new revision has taken it and runs the check itself.
      guard let self, state.withLock({ $0.restingLook.take() }) != nil else { return }
      look(after: SafeStartLimits.restingLookInterval)
    }
    state.withLock { $0.restingLook = token }
  }

  /// Adds `interval` to the ages, and writes the record that would explain a kill now: a stuck compiler, else a lack of memory,
  /// else none.
  ///
  /// - Parameter kills: the kernel's count of OOM kills; nil unless this process uses suspiciously much memory.
  private func advance(_ state: inout State, by interval: Duration, in filter: String?, _ kills: CrashRecord.KillCount?) {
    state.roundFilter = state.roundAge == .zero || state.roundFilter == filter ? filter : nil
    state.age += interval
    state.revisionAge += interval
    state.roundAge? += interval
    if state.leftOut == nil, state.age >= SafeStartLimits.provenAfter { forgetDeaths(&state) }
    var own = CrashRecord(
      kind: .memory, revision: state.revision, previous: state.previous, filter: filter,
      cause: "killed by the kernel (out of memory)", kills: kills)
    let isStuck = (state.roundAge ?? .zero) >= SafeStartLimits.stuckAfter
    guard isStuck else { return record(kills == nil ? nil : own, &state) }
    own.kind = .stuck
    own.filter = state.roundFilter
    own.cause = "the compiler was stuck"
    own.kills = nil
    record(own, &state)
  }

  private func record(_ own: CrashRecord?, _ state: inout State) {
    guard own != state.own else { return }
    state.own = own
    file?.setOwn(own)
  }

  private func forgetDeaths(_ state: inout State) {
    if exchange(&state.hasDeaths, with: false) { file?.forgetDeaths() }
  }
}
