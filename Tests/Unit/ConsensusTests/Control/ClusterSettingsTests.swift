import Consensus
import Primitives
import Testing

@Suite struct ClusterSettingsTests {
  @Test func `an edit changes the log, and a file that is merely old does not`() {
    let old = ClusterSettings([.voters: 3, .nodeSeconds: 600])
    #expect(ClusterSettings().change(toward: old, last: nil) == ClusterSettings([.nodeSeconds: 600]))
    let decided = ClusterSettings([.voters: 5, .nodeSeconds: 900])
    #expect(decided.change(toward: old, last: nil).isEmpty && decided.change(toward: old, last: old).isEmpty)
    let edited = ClusterSettings([.voters: 3, .nodeSeconds: 86_400])
    #expect(decided.change(toward: edited, last: old) == ClusterSettings([.nodeSeconds: 86_400]))
  }

  @Test func `settings outlive a snapshot and a restore, and values out of range are no command`() throws {
    var state = ControlState()
    let settings = ClusterSettings([.tenantIsolation: 1, .voters: 5])
    _ = try state.apply(
      LogEntry(index: LogIndex(1), term: Term(1), payload: .command(ControlCommand.changeSettings(settings).encoded())))
    #expect(try ControlState(restoring: state.snapshot()).settings == settings)
    let restored = state.restored(on: try NodeName("n1"), file: ClusterSettings([.voters: 1, .tenantIsolation: 0])) { $1 }
    #expect(restored.settings == ClusterSettings([.tenantIsolation: 1, .voters: 1]))
    #expect(throws: ByteError.self) {
      try ControlCommand(decoding: ControlCommand.changeSettings(ClusterSettings([.voters: 2])).encoded())
    }
  }
}
