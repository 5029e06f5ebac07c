import Consensus
import Membership
import Primitives

/// What one node's disk holds, and what can happen to it. Writes of the log are atomic, as SQLite's are; small facts are written
/// apart from it, so a crash may leave them older.
public struct SimulatedDisk: Sendable {
  var log = SimulatedLog()
  public var raft: RecoveredState { log.state }
  /// The highest incarnation used.
  public var incarnation: UInt64 = 0
  /// The control state as last saved; may be older than the log.
  public var control: ControlState?
  var isMarkedAsCopy: Bool = false
  var addresses = AddressBook()
  /// The node's own certificate authority: lost only with the whole disk.
  public var authority: [UInt8]
  /// Where a log that has lost entries has to be made whole again before this node may vote (nil: it is whole).
  public var healUntil: LogPosition? { raft.healUntil }

  public init(authority: [UInt8]) { self.authority = authority }

  public mutating func write(_ persistence: Persistence) { log.write(persistence) }

  /// As `OfflineRecovery.replaceHistory`.
  mutating func replaceHistory(by state: ControlState, of node: NodeName) {
    control = state
    guard raft.last.index > .zero || state.configuration.contains(node) else { return }
    var replaced = RecoveredState()
    replaced.write(Persistence(replacingLogBy: state, after: raft.hardState))
    log.forget(replaced)
  }

  /// An entry rots, or the log comes back older than it was. Returns false when nothing was lost.
  public mutating func corrupt(_ generator: inout SeededGenerator) -> Bool {
    generator.chance(0.5) ? log.rot(&generator) : log.rewind(&generator)
  }
}
