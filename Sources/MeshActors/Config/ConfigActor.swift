import Cluster
import Consensus
import Distributed
import Membership
import MeshCompiler
import MeshObjects
import Primitives
import Sites
import SnapshotModel
import Transport

/// Serialises configuration changes. It validates them while this node holds the configuration role, and accepts forwarded
/// proposals while this node is the Raft leader.
public distributed actor ConfigActor: MeshActor {
  public static let name = "config"
  public static let targets = [
    MeshTarget("submit(_:)", order: .concurrent) { (actor: ConfigActor, change: ConfigChange) in
      try await actor.submit(change)
    },
    MeshTarget("propose(_:)", order: .concurrent) { (actor: ConfigActor, command: [UInt8]) in
      try await actor.propose(command)
    },
    MeshTarget("propose(_:for:)", order: .concurrent) { (actor: ConfigActor, command: [UInt8], person: String) in
      try await actor.propose(command, for: person)
    },
    MeshTarget("decidedRevision()", order: .concurrent) { (actor: ConfigActor) in try await actor.decidedRevision() },
    MeshTarget("decidedStoreRevision()", order: .concurrent) { (actor: ConfigActor) in try await actor.decidedStoreRevision() },
    MeshTarget("secretsKey()") { (actor: ConfigActor) in try await actor.secretsKey() },
  ]

  private let cluster: ClusterRuntime
  /// The suffix of service names.
  private let domain: String
  /// Whether objects are barred from routing other namespaces' traffic to hosts outside their own namespace.
  private let isolatesTenants: Bool
  private let nodePorts: NodePorts
  private let wallSeconds: @Sendable () -> Int64
  /// The publisher has already decoded the stored objects. Reusing its copies saves time and memory.
  private let snapshots: SnapshotPublisher
  private let hostGrants: HostGrants
  private let otherSites: @Sendable () -> [SiteView]
  private let proposals: RemoteProposals
  private let audit: RemoteDecision.Report
  private var decoded = DecodedObjects()
  /// The index of `decoded` that validation uses.
  private var configuration: ConfigurationIndex
  /// The cached result of `references()`, with the state of the registry and the addresses that it was derived from.
  private var cachedReferences: (mark: UInt64, addresses: AddressTable, settings: ReferenceRules.Settings)?
  private var submissions = SubmissionQueue()
  private var pending = PendingConfiguration()
  private var hasCaughtUp = false

  /// - Parameter nodePorts: ports that no Gateway may open.
  public init(
    cluster: ClusterRuntime, domain: String, isolatesTenants: Bool, nodePorts: NodePorts, hostGrants: HostGrants,
    snapshots: SnapshotPublisher, otherSites: @escaping @Sendable () -> [SiteView],
    wallSeconds: @escaping @Sendable () -> Int64, decided: @escaping RemoteDecision.Report,
    actorSystem: SocketActorSystem
  ) {
    audit = decided
    proposals = RemoteProposals(cluster: cluster, decided: decided)
    self.wallSeconds = wallSeconds
    self.isolatesTenants = isolatesTenants
    self.nodePorts = nodePorts
    configuration = ConfigurationIndex(domain: domain)
    self.cluster = cluster
    self.snapshots = snapshots
    self.hostGrants = hostGrants
    self.otherSites = otherSites
    self.domain = domain
    self.actorSystem = actorSystem
  }

  /// Validates a change against the state it would be applied to, and commits it as one entry.
  ///
  /// Throws `notHolder` when this node may not act under the configuration role at this moment.
  public distributed func submit(_ change: ConfigChange) async throws -> ConfigReply {
    let reply = try await carryOut(change)
    if let caller = RemoteCall.caller, !change.isDryRun { audit(RemoteDecision(change, reply, from: caller)) }
    return reply
  }

  private func carryOut(_ change: ConfigChange) async throws -> ConfigReply {
    let reading: Reading
    if let changeSet = CrashWatch.excusing("reading a change", change.readIfSmall) {
      reading = .small(changeSet)
    } else {
      // A large change is validated beside the queue, and joins it only to be written.
      let validation = try await validation(of: change)
      let verdict = try await verdictAside(of: validation, read: nil)
      guard verdict.decision.reply.isAccepted else { return verdict.decision.reply }
      try ControlCommand.configuration(validation.entry(for: verdict, attempt: 0)).checkedBytes()
      if change.isDryRun { return verdict.decision.reply }
      reading = .large(verdict)
    }
    // If the state differs from the predicted one, the entry reports a conflict and the change is validated again.
    for attempt in 0..<ConfigurationLimits.submissionAttemptsMax {
      switch try await handOver(change, reading, attempt) {
      case .answered(let reply): return reply
      case .placed(let placed): if let reply = try await settle(placed) { return reply }
      case .overtaken: continue
      }
    }
    throw MeshError(.conflict, "other changes kept coming first; try again", retryable: true)
  }

  private enum Reading {
    case small(ChangeSet)
    /// The verdict holds for as long as no other change has come first.
    case large(ChangeValidation.Verdict)
  }

  private enum HandedOver {
    /// The change is refused, a dry run, or committed already.
    case answered(ConfigReply)
    /// The change is in this leader's Raft log, and not committed yet.
    case placed(Placed)
    /// Another change came first, so this one has to be validated again.
    case overtaken
  }

  private struct Placed {
    let proposal: PlacedProposal
    let decision: ConfigurationDecision
    /// What `PendingConfiguration.note` has returned for the change.
    let generation: UInt64
  }

  /// Validates one change at a time, and appends it to the Raft log after the changes in flight.
  private func handOver(_ change: ConfigChange, _ reading: Reading, _ attempt: Int) async throws -> HandedOver {
    let mustWait: Bool = try !submissions.tryTake()
    if mustWait { await withCheckedContinuation { submissions.wait($0) } }
    defer { submissions.leave() }
    let isOverdue: Bool = change.deadline.map { ContinuousClock.now >= $0 } ?? false
    if mustWait, isOverdue || Task.isCancelled { throw MeshError(.timeout, "other changes took all the time; try again") }
    let validation = try await validation(of: change)
    let verdict: ChangeValidation.Verdict
    switch reading {
    case .small(let changeSet): verdict = validation.verdict(on: changeSet, &configuration)
    case .large(let earlier) where earlier.basis == validation.basis: verdict = earlier
    // This time others wait, or a steady stream of small changes would never let a large one through.
    case .large(let earlier): verdict = try await verdictAside(of: validation, read: earlier.changeSet)
    }
    let decision = verdict.decision
    guard decision.reply.isAccepted else { return .answered(decision.reply) }
    // Commit even a no-op change, since only the Raft log proves that no other role holder has changed the objects.
    let entry = try validation.entry(for: verdict, attempt: attempt)
    guard !change.isDryRun else {
      try ControlCommand.configuration(entry).checkedBytes()
      return .answered(decision.reply)
    }
    guard cluster.view.raft.state == .leader else {
      return try await commit(entry).map { .answered(decision.reply(at: $0.number)) } ?? .overtaken
    }
    let proposal = try await cluster.place(entry)
    let generation = pending.note(entry, at: proposal.place, over: cluster.view.control)
    return .placed(Placed(proposal: proposal, decision: decision, generation: generation))
  }

  /// Catches up on changes missed in a crash. A refusal bypasses the Raft log, so nothing else would detect stale state.
  private func catchUp() async throws {
    guard cluster.view.control.roles[.configuration].holder == cluster.local.name else { throw notHolder() }
    guard let leader = cluster.view.raft.leader else {
      throw MeshError(.notHolder, "\(cluster.local.name) has seen no Raft leader since it started")
    }
    if leader == cluster.local.name { await reach(try await cluster.decidedRevision()) }
    hasCaughtUp = true
  }

  /// Waits until a change is committed. Returns nil if it has to be validated again.
  private func settle(_ placed: Placed) async throws -> ConfigReply? {
    do {
      let outcome = try await placed.proposal.outcome()
      guard let revision = try revision(of: outcome) else {
        startAfresh()
        return nil
      }
      let isForeseen = revision == placed.proposal.place || !placed.decision.changesAnything
      if isForeseen { pending.settle(placed.generation) } else { startAfresh() }
      await reach(revision)
      return placed.decision.reply(at: revision.number)
    } catch let error as MeshError where error.code == .conflict {
      startAfresh()
      return nil
    } catch {
      startAfresh()
      throw error
    }
  }

  /// Discards a wrongly predicted state. Raft rejects the changes based on it, and later ones use the applied state.
  private func startAfresh() {
    pending.forget()
    decoded = DecodedObjects()
  }

  /// Commits through the remote Raft leader, for when an operator has moved the role to a follower.
  private func commit(_ entry: ObjectTransaction) async throws -> LogIndex? {
    let outcome = try await cluster.propose(.configuration(entry))
    let revision = try revision(of: outcome)
    if case .conflict(let current) = outcome { await reach(current) }
    if let revision { await reach(revision) }
    return revision
  }

  /// The revision that contains the change; nil if the change was validated against a different revision.
  private func revision(of outcome: Outcome) throws -> LogIndex? {
    switch outcome {
    case .applied(let revision), .unchanged(let revision): return revision
    case .conflict: return nil
    case .staleEpoch: throw notHolder()
    case .limit(let limit): throw Self.error(passing: limit)
    case .invalid(let reason): throw MeshError(.invalid, "the change contradicts the state: \(reason)")
    }
  }

  static func error(passing limit: Outcome.Limit) -> MeshError {
    MeshError(.tooLarge, "the configuration would exceed the limit on \(limit.words)")
  }

  /// Brings the index up to the state on which the next change is decided, and collects what else its validation reads.
  private func validation(of change: ConfigChange) async throws -> ChangeValidation {
    if !hasCaughtUp, !change.isDryRun { try await catchUp() }
    // If many objects have to be decoded, take the publisher's copies.
    let served = decoded.isFarBehind(pending.base(cluster.view.control)) ? await snapshots.decoded : nil
    let role = cluster.view.control.roles[.configuration]
    guard role.holder == cluster.local.name else { throw notHolder() }
    // Without the shared key, other nodes could not decrypt this node's Secrets, nor could it validate theirs.
    guard cluster.secrets.isShared else {
      throw MeshError(.unavailable, "\(cluster.local.name) joined just now and has no key of the Secrets yet")
    }
    let state = pending.base(cluster.view.control)
    CrashWatch.excusing("validating a change") { updateIndex(to: state, reusing: served) }
    var settings = references()
    settings.teams = state.rights.teamNames
    settings.trustDomain = WorkloadDomains(in: state, nodeDomain: snapshots.layout.settings.trustDomain).current
    let basis = ChangeValidation.Basis(
      revision: state.revision, storeRevision: state.storeRevision, epoch: role.epoch, prediction: pending.generation,
      teams: settings.teams, isolatesTenants: settings.isolatesTenants)
    let host = HostAdmission(
      grants: hostGrants, control: state, cluster: cluster, caller: RemoteCall.caller ?? cluster.local.name)
    return ChangeValidation(
      change: change, state: state, basis: basis, settings: settings, host: host, cluster: cluster, snapshots: snapshots,
      now: wallSeconds())
  }

  private func updateIndex(to state: ControlState, reusing served: DecodedObjects?) {
    switch decoded.change(to: state, secrets: cluster.secrets, reusing: served) {
    case .everything(let objects): configuration = ConfigurationIndex(objects, domain: domain)
    case .some(let gone, let put):
      for key in gone { configuration.remove(key) }
      for object in put { configuration.put(object) }
    }
  }

  /// Validates on a copy of the index and on another thread, so that this actor goes on answering.
  ///
  /// - Parameter read: the change's sources, if this is its second validation, for which the queue waits.
  private func verdictAside(of validation: ChangeValidation, read: ChangeSet?) async throws -> ChangeValidation.Verdict {
    let change: ConfigChange = validation.change
    let verdict = try await LongWork.run(until: change.deadline, isUrgent: read != nil) {
      [configuration] isAbandoned -> ChangeValidation.Verdict? in
      let changeSet: ChangeSet = read ?? CrashWatch.excusing("reading a change") { change.read(isAbandoned: isAbandoned) }
      var index: ConfigurationIndex = configuration
      return isAbandoned() ? nil : validation.verdict(on: changeSet, &index, isAbandoned: isAbandoned)
    }
    guard let verdict else { throw LongWork.timedOut }
    return verdict
  }

  /// Puts a command of another node into the log; this node has to lead Raft. Returns what the committed entry did.
  public distributed func propose(_ command: [UInt8]) async throws -> ProposalReply {
    try await proposals.answer(command, for: "")
  }

  /// Proposes a command on behalf of a person, whom the audit log names.
  public distributed func propose(_ command: [UInt8], for person: String) async throws -> ProposalReply {
    try await proposals.answer(command, for: person)
  }

  /// The revision that includes everything committed before this call. This node must be the Raft leader.
  public distributed func decidedRevision() async throws -> UInt64 { try await cluster.decidedRevision().number }

  /// As `decidedRevision`, with auxiliary records.
  public distributed func decidedStoreRevision() async throws -> UInt64 { try await cluster.decidedStoreRevision().number }

  /// Returns the key that decrypts the configuration's Secrets, for a member that joined with a token.
  public distributed func secretsKey() async throws -> [UInt8] {
    guard let key = cluster.secrets.sharedKey else {
      throw MeshError(.unavailable, "\(cluster.local.name) has not been given the key of the Secrets itself")
    }
    if let caller = RemoteCall.caller {
      audit(RemoteDecision(subject: .command(AuditedCommand("share-secrets-key")), node: caller, person: ""))
    }
    return key
  }

  /// Waits until this node has applied what the leader has, so that the next change is decided on it.
  private func reach(_ revision: LogIndex) async {
    guard cluster.view.control.revision < revision else { return }
    for await _ in cluster.changes(of: .objects) where cluster.view.control.revision >= revision { return }
  }

  /// The validation settings derived from the registry, cached until the registry changes.
  private func references() -> ReferenceRules.Settings {
    let view = cluster.view
    let isolatesTenants = view.control.settings.isolatesTenants ?? isolatesTenants
    let sites = otherSites()
    if cachedReferences?.settings.isolatesTenants != isolatesTenants { cachedReferences = nil }
    let guardsOfAllHosts: Set<ObjectKey> = MigratedGuards(in: view.control).candidates
    cachedReferences?.settings.guardsOfAllHosts = guardsOfAllHosts
    // Only workload entries invalidate the settings. Node entries do not, since each node rewrites its own per revision.
    if let cached = cachedReferences, view.control.addresses.changes(since: cached.addresses).freed.isEmpty,
      view.registry.keysChanged(since: cached.mark)?.contains(where: { $0.kind == .workload }) == false
    {
      cachedReferences = (view.registry.changeMark, view.control.addresses, cached.settings)
      return cached.settings.importing(from: sites)
    }
    var settings = ReferenceRules.Settings(registeredIn: view, domain: domain)
    settings.isolatesTenants = isolatesTenants
    settings.guardsOfAllHosts = guardsOfAllHosts
    var workloads: [NodeName: Int] = [:]
    for placed in view.registry.workloads(live: []) where !placed.entry.isGateway { workloads[placed.owner, default: 0] += 1 }
    settings.nodePorts = nodePorts
    for member in view.members { for host in member.hosts.all { settings.nodeAddresses[host] = member.name.string } }
    settings.nodePorts?.outboundCount = workloads.values.max() ?? 0
    cachedReferences = (view.registry.changeMark, view.control.addresses, settings)
    return settings.importing(from: sites)
  }

  private func notHolder() -> MeshError {
    let holder = cluster.view.control.roles[.configuration].holder
    return MeshError(.notHolder, holder.map { "\($0) holds the configuration role" } ?? "nobody holds the configuration role")
  }
}

/// The outcome of a proposal, on the wire.
public struct ProposalReply: Codable, Sendable {
  public enum Kind: UInt8, Codable, Sendable { case applied, unchanged, conflict, staleEpoch, limit, invalid }
  public var kind: Kind
  /// Depending on the outcome: the revision, the current epoch, or a code for the limit or reason.
  public var number: UInt64
  /// The leader's applied index when it responded.
  public var applied: UInt64?

  public init(_ outcome: Outcome, applied: LogIndex) {
    self.applied = applied.number
    switch outcome {
    case .applied(let revision):
      kind = .applied
      number = revision.number
    case .unchanged(let revision):
      kind = .unchanged
      number = revision.number
    case .conflict(let revision):
      kind = .conflict
      number = revision.number
    case .staleEpoch(let epoch):
      kind = .staleEpoch
      number = epoch.number
    case .limit(let limit):
      kind = .limit
      number = UInt64(limit.rawValue)
    case .invalid(let reason):
      kind = .invalid
      number = UInt64(reason.rawValue)
    }
  }

  public var decoded: LeaderReply { LeaderReply(outcome, applied: applied.map { LogIndex($0) }) }

  private var outcome: Outcome {
    switch kind {
    case .applied: .applied(revision: LogIndex(number))
    case .unchanged: .unchanged(revision: LogIndex(number))
    case .conflict: .conflict(revision: LogIndex(number))
    case .staleEpoch: .staleEpoch(current: RoleEpoch(number))
    case .limit: .limit(Outcome.Limit(rawValue: UInt8(truncatingIfNeeded: number)) ?? .allBytes)
    case .invalid: .invalid(Outcome.Reason(rawValue: UInt8(truncatingIfNeeded: number)) ?? .duplicateKey)
    }
  }
}
