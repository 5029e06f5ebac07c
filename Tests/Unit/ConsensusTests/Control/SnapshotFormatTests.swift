import Consensus
import Primitives
import Testing

/// Data directories and backups hold snapshots of every format, although only the newest is written.
struct SnapshotFormatTests {
  private static let n1: [UInt8] = [2, 0x6E, 0x31]

  private func repeated(_ byte: UInt8, _ count: Int) -> [UInt8] { [UInt8](repeating: byte, count: count) }

  /// A snapshot with something in most parts that its format has.
  private func stored(format: UInt8) -> [UInt8] {
    // The applied index and term, the revision, the history, and no objects.
    var parts: [[UInt8]] = [[format, 9, 2, 7], repeated(0xAA, 32), [0]]
    // One role with its holder, epoch, time and reason. No CAs, addresses, nodes or outcomes.
    parts += [[1, 3], Self.n1, [4], repeated(0, 8), [0], repeated(0, 5)]
    // One voter. No learners, tokens, gossip keys, desired states or preferred holders.
    if format >= 2 { parts += [[1], Self.n1, repeated(0, 5)] }
    // No revisions.
    if format >= 3 { parts += [[0]] }
    // The revision of the auxiliary records, none of them, and the flag for an identity.
    if format >= 5 { parts += [[6, 0, 0, 0], [1]] }
    if format >= 4 { parts += [repeated(0xBB, 16), repeated(0xCC, 32), [0]] }
    // One setting: five voters.
    if format >= 6 { parts += [[1, 1, 5]] }
    // Hardened, without other rights.
    if format >= 7 { parts += [[1], repeated(0, 7)] }
    let body: [UInt8] = parts.flatMap { $0 }
    return body + Digest(of: body).bytes
  }

  @Test(arguments: UInt8(1)...8)
  func `every format is read, and is written again as the newest`(format: UInt8) throws {
    let state = try ControlState(restoring: stored(format: format))
    #expect(state.applied == LogPosition(index: LogIndex(9), term: Term(2)))
    #expect(state.revision == LogIndex(7))
    #expect(state.roles[.discovery] == RoleState(holder: name("n1"), epoch: RoleEpoch(4)))
    #expect(state.configuration.voters == (format >= 2 ? [name("n1")] : []))
    #expect(state.identity?.id.bytes == (format >= 4 ? repeated(0xBB, 16) : nil))
    #expect(state.auxiliary.revision == LogIndex(format >= 5 ? 6 : 0))
    #expect(state.settings.voters == (format >= 6 ? 5 : nil))
    #expect(state.rights.isHardened == (format >= 7))
    #expect(state.snapshot().first == 8)
    #expect(try ControlState(restoring: state.snapshot()) == state)
  }
}
