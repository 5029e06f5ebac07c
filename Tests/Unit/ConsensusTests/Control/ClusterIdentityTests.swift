import Consensus
import Primitives
import Testing

/// What tells a cluster from others, and its join secret from wrong ones, as the log decides it.
struct ClusterIdentityTests {
  private func check(_ number: UInt8) -> [UInt8] { [UInt8](repeating: number, count: SecretFingerprint.checkBytes) }

  private func identity(_ number: UInt8) throws -> ClusterIdentity {
    let id = try #require(ClusterID(bytes: [UInt8](repeating: number, count: ClusterID.byteCount)))
    return ClusterIdentity(id: id, secret: SecretFingerprint(check: check(number)))
  }

  private func change(_ from: UInt8, _ to: UInt8) -> ControlCommand {
    .changeSecret(SecretChange(from: check(from), check: check(to), former: [from]))
  }

  @Test func `a cluster gets one identity and keeps it`() throws {
    var bench = ControlBench()
    #expect(try bench.apply(.identify(identity(1))) == .applied(revision: .zero))
    #expect(try bench.apply(.identify(identity(2))) == .unchanged(revision: .zero))
    #expect(try bench.state.identity == identity(1))
  }

  @Test func `of two changes of the join secret at a time one counts`() throws {
    var bench = ControlBench()
    #expect(try bench.apply(change(1, 2)) == .conflict(revision: .zero))
    _ = try bench.apply(.identify(identity(1)))
    #expect(try bench.apply(change(1, 2)) == .applied(revision: .zero))
    #expect(try bench.apply(change(1, 3)) == .conflict(revision: .zero))
    #expect(try bench.apply(change(2, 4)) == .applied(revision: .zero))
    #expect(bench.state.identity?.secret == SecretFingerprint(check: check(4), former: [[2], [1]]))
    #expect(try bench.state.identity?.id == identity(1).id)
  }

  @Test func `what is kept of former secrets is bounded`() throws {
    var bench = ControlBench()
    _ = try bench.apply(.identify(identity(0)))
    for number in 0..<UInt8(ControlLimits.formerSecretsMax + 4) {
      #expect(try bench.apply(change(number, number + 1)) == .applied(revision: .zero))
    }
    #expect(bench.state.identity?.secret.former.count == ControlLimits.formerSecretsMax)
    let long = SecretChange(
      from: check(20), check: check(21), former: [UInt8](repeating: 0, count: ControlLimits.formerSecretBytesMax + 1))
    #expect(try bench.apply(.changeSecret(long)) == .limit(.fieldBytes))
  }

  @Test func `a state survives a snapshot with and without an identity`() throws {
    var bench = ControlBench()
    try bench.assignRoles()
    #expect(try ControlState(restoring: bench.state.snapshot()) == bench.state)
    _ = try bench.apply(.identify(identity(1)))
    _ = try bench.apply(change(1, 2))
    #expect(try ControlState(restoring: bench.state.snapshot()) == bench.state)
  }

  @Test func `a restored cluster gets an identity of its own`() throws {
    var bench = ControlBench()
    _ = try bench.apply(.identify(identity(1)))
    #expect(bench.state.restored(on: name("n9")) { $1 }.identity == nil)
  }
}
