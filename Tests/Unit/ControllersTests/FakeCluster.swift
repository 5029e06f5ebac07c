import FoundationEssentials
import Membership
import MeshObjects
import Primitives
import Synchronization
import Testing
import Transport

@testable import Cluster
@testable import Consensus
@testable import FeatureSupport
@testable import MeshActors

/// A cluster of one node without a log. Changes are decided and applied by the real code.
final class FakeCluster: ClusterAccess {
  enum Fault: CaseIterable {
    /// Another writer was first.
    case refusal
    /// The change is written, and the caller gets an error.
    case lostReply
  }

  private struct State {
    var control = ControlState()
    var index: UInt64 = 0
    var roles: [Role] = []
    var registry: Registry?
    var faults: [Fault] = []
    var submitted = 0
    var written = 0
    var readers: [(wanted: ClusterChange, sink: AsyncStream<ClusterChange>.Continuation)] = []
  }

  let local: ClusterLocal
  let secrets: SecretSeal
  let clock = WallClock { UInt64(Date().timeIntervalSince1970 * 1000) }
  private let state = Mutex(State())

  init(holding roles: [Role] = Role.allCases) throws {
    let (name, cluster) = (try NodeName("n1"), try DNSLabel("test"))
    local = ClusterLocal(
      name: name, cluster: cluster, trustDomain: "cluster.local", address: NodeAddress(host: "127.0.0.1", port: 1),
      locality: "",
      incarnation: 1, meshPort: 2, seeds: [], configuration: ClusterConfiguration(voters: [name], learners: []))
    secrets = SecretSeal(joinSecret: [1, 2, 3], cluster: cluster)
    hold(roles)
  }

  // MARK: For tests

  /// The changes that a controller has sent, and those of them that were written.
  var submitted: Int { state.withLock { $0.submitted } }
  var written: Int { state.withLock { $0.written } }

  func failNext(_ fault: Fault) { state.withLock { $0.faults.append(fault) } }

  /// As a process finds the entries of the one that it replaces.
  func inherit(_ entries: [(key: RegistryKey, body: [UInt8]?)]) throws {
    var (registry, effects) = (Registry(owner: local.name, incarnation: 1, seed: 1, at: .zero), [Registry.Effect]())
    try registry.publish(node: NodeRegistryEntry(certificates: [[1]]), sign: { _ in [1] }, at: .zero, into: &effects)
    try registry.publish(opaque: entries, sign: { _ in [1] }, at: .zero, into: &effects)
    let fingerprint = try #require(Digest(bytes: [UInt8](repeating: 1, count: 32)))
    state.withLock { state in
      state.registry = registry
      let anchor = TrustAnchor(node: local.name, certificate: [1], fingerprint: fingerprint, added: .zero)
      state.control.trust = TrustAnchors(version: .zero, anchors: [anchor])
    }
  }

  func hold(_ roles: [Role]) {
    state.withLock { state in
      state.roles = roles
      state.control.roles[.certificateAuthority].holder = roles.contains(.certificateAuthority) ? local.name : nil
    }
    publish(.roles)
  }

  func apply(_ yaml: String) throws {
    let reply = decide(ConfigChange(.apply([ConfigSource(name: "test", text: yaml)], isStrict: false), author: "test"))
    try #require(reply.isAccepted, "\(reply.findings)")
  }

  func store(_ records: AuxiliaryChange) throws {
    var change = ConfigChange(.apply([], isStrict: false), author: "test")
    change.auxiliary = records
    try #require(decide(change).isAccepted)
  }

  private func decide(_ change: ConfigChange) -> ConfigReply {
    defer { publish([.objects, .auxiliary]) }
    return state.withLock { state in
      var (decoded, index) = (DecodedObjects(), ConfigurationIndex())
      for object in decoded.objects(of: state.control, secrets: secrets) { index.put(object) }
      let decision = ConfigurationDecision.decide(
        change, state.control, &index, ReferenceRules.Settings(), secrets, now: clock.seconds)
      guard decision.reply.isAccepted else { return decision.reply }
      state.index += 1
      let entry = ObjectTransaction(
        puts: decision.puts, deletes: decision.deletes, id: TransactionID(high: change.id.high, low: change.id.low),
        epoch: .zero, author: change.author,
        auxiliary: change.auxiliary)
      state.control.applyPending(entry, at: LogIndex(state.index))
      return decision.reply(at: state.control.revision.number)
    }
  }

  private func publish(_ change: ClusterChange) {
    for reader in state.withLock({ $0.readers }) where !reader.wanted.isDisjoint(with: change) { reader.sink.yield(change) }
  }

  // MARK: ClusterAccess

  var view: ClusterView {
    let (control, roles, registry) = state.withLock { ($0.control, $0.roles, $0.registry) }
    let record = MemberRecord(name: local.name, address: local.address, incarnation: 1, locality: "")
    let raft = RaftStatus(
      local: local.name, state: .leader, term: .zero, leader: local.name, commitIndex: .zero, last: .zero, snapshotIndex: .zero,
      configuration: local.configuration, followers: [])
    return ClusterView(
      members: [Member(record: record, state: .alive, since: .zero)], raft: raft, control: control, heldRoles: roles,
      registry: registry ?? Registry(owner: local.name, incarnation: 1, seed: 1, at: .zero), registryVersion: 0,
      localHealthScore: 0)
  }

  var nodesInReach: [NodeName] { [local.name] }

  func changes(of wanted: ClusterChange) -> AsyncStream<ClusterChange> {
    let (stream, sink) = AsyncStream.makeStream(of: ClusterChange.self)
    state.withLock { $0.readers.append((wanted, sink)) }
    return stream
  }

  func epoch(of role: Role) async -> RoleEpoch? { state.withLock { $0.roles.contains(role) } ? .zero : nil }

  func submit(_ change: ConfigChange, deadline: ContinuousClock.Instant) async throws -> ConfigReply {
    let fault = state.withLock { state in
      state.submitted += 1
      return state.faults.isEmpty ? nil : state.faults.removeFirst()
    }
    if fault == .refusal {
      let conflict = Finding(severity: .error, code: Finding.Code.conflict, reason: "an object has changed since it was read")
      return ConfigReply(isAccepted: false, revision: view.control.revision.number, changes: [], findings: [conflict])
    }
    let isRepeated = view.control.hasApplied(TransactionID(high: change.id.high, low: change.id.low))
    let reply = decide(change)
    if reply.isAccepted, !isRepeated { state.withLock { $0.written += 1 } }
    if fault == .lostReply { throw MeshError(.timeout, "the reply was lost") }
    return reply
  }

  func catchUp(deadline: ContinuousClock.Instant) async throws {}

  func call<Remote: MeshActor, Answer: Sendable>(
    _ type: Remote.Type, on node: NodeName, within timeout: Duration, _ body: @Sendable (Remote) async throws -> Answer
  ) async throws -> Answer {
    throw MeshError(.nodeUnreachable, "a fake has no actors")
  }
}

/// Runs a component until `body` returns.
func running(_ component: some NodeComponent, _ body: () async throws -> Void) async rethrows {
  await component.start()
  let task = Task { await component.run() }
  defer { task.cancel() }
  try await body()
}

/// The limit only ends a test that would never pass.
func eventually(_ what: String, sourceLocation: SourceLocation = #_sourceLocation, _ condition: () async -> Bool) async throws {
  let deadline = ContinuousClock.now + .seconds(120)
  while await !condition() {
    try #require(ContinuousClock.now < deadline, "\(what)", sourceLocation: sourceLocation)
    try await Task.sleep(for: .milliseconds(5))
  }
}
