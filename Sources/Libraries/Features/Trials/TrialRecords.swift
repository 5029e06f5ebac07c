import Consensus
import Primitives

/// Reads the trials from the Raft state, and builds the log entries that start, update and end one.
///
/// Each entry names the version of the running trial's record, so the log takes one end of a trial and refuses all others.
public struct TrialRecords: Sendable {
  private static let runningKey: RecordKey = MeshRecords.Kind.served("Trial").key(name: "running")
  private static let statusKind: MeshRecords.Kind = .kept("TrialStatus")

  private let control: ControlState

  public init(_ control: ControlState) { self.control = control }

  /// The entry that began the running trial; nil without one. Cheaper than `running`.
  public var beginning: LogIndex? { control.auxiliary.records[Self.runningKey]?.version }

  public var running: Trial? { control.auxiliary.records[Self.runningKey].flatMap { try? Trial(decoding: $0.bytes) } }

  /// Oldest first.
  public var statuses: [TrialStatus] {
    control.auxiliary.mesh[Self.statusKind].values.compactMap { try? TrialStatus(decoding: $0) }.sorted {
      $0.number < $1.number
    }
  }

  public var runningStatus: TrialStatus? { beginning == nil ? nil : statuses.last }

  public var nextNumber: UInt64 { (statuses.last?.number ?? 0) &+ 1 }

  private static func statusKey(_ number: UInt64) -> RecordKey { statusKind.key(name: "\(number)") }

  // MARK: Entries

  public func begin(_ trial: Trial, by author: String, at milliseconds: UInt64) -> AuxiliaryChange {
    let earlier = statuses
    let key = Self.statusKey(trial.number)
    let status = TrialStatus(trial, by: author, at: milliseconds, after: earlier.last)
    var change = AuxiliaryChange()
    change.puts = [ObjectPut(key: Self.runningKey, bytes: trial.encoded()), ObjectPut(key: key, bytes: status.encoded())]
    change.deletes = earlier.dropLast(TrialLimits.rememberedMax - 1).map { Self.statusKey($0.number) }
    change.preconditions = [Self.runningKey: .zero, key: .zero]
    holdObjects(of: trial, &change)
    return change
  }

  /// The Raft entry for a verdict; nil if nothing would change. A promotion must write the trial's objects with it.
  public func entry(for ruling: TrialRuling, of trial: Trial, at milliseconds: UInt64) -> AuxiliaryChange? {
    guard var status = runningStatus, status.number == trial.number else { return nil }
    let before = status
    status.judgedSeconds = max(before.judgedSeconds, ruling.judgedSeconds)
    status.reason = TrialStatus.cut(ruling.reason)
    switch ruling.decision {
    case .drop:
      status.blamesRequests = ruling.blamesRequests
      return end(status, as: .dropped, at: milliseconds)
    case .promote:
      guard trial.changedObject(in: control) == nil else { return nil }
      var change = end(status, as: .promoted, at: milliseconds)
      holdObjects(of: trial, &change)
      return change
    case .wait:
      // After a failover, the new evaluator lags behind the stored status until it has fetched all steps.
      guard status != before, ruling.judgedSeconds >= before.judgedSeconds else { return nil }
      var change = write(status)
      change.preconditions[Self.statusKey(status.number)] = before.version
      return change
    }
  }

  /// Nil where no trial runs.
  public func abort(by author: String, at milliseconds: UInt64) -> AuxiliaryChange? {
    guard var status = runningStatus else { return nil }
    status.reason = "\(author) asked for it"
    return end(status, as: .aborted, at: milliseconds)
  }

  private func end(_ status: TrialStatus, as phase: TrialStatus.Phase, at milliseconds: UInt64) -> AuxiliaryChange {
    var status = status
    status.phase = phase
    status.ended = milliseconds
    var change = write(status)
    change.deletes = [Self.runningKey]
    return change
  }

  private func write(_ status: TrialStatus) -> AuxiliaryChange {
    var change = AuxiliaryChange()
    change.puts = [ObjectPut(key: Self.statusKey(status.number), bytes: status.encoded())]
    change.preconditions[Self.runningKey] = beginning
    return change
  }

  /// Makes the log refuse the entry if one of the trial's objects has changed meanwhile.
  private func holdObjects(of trial: Trial, _ change: inout AuxiliaryChange) {
    for object in trial.objects { change.preconditions[object.key] = control.version(of: object.key) }
  }
}
