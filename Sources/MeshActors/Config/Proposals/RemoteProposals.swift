import Cluster
import Consensus
import Networking
import Primitives
import Synchronization
import Telemetry
import Transport

/// The sending and receiving sides of forwarding a proposal to the Raft leader.
public final class RemoteProposals: Sendable {
  /// The burst and per-second limits on a worker node's proposals. A well-behaved node only ever needs a few.
  private static let workerBurst = 10
  private static let workerRate = 1

  private let cluster: ClusterRuntime
  private let decided: RemoteDecision.Report
  private let budgets = Mutex<[NodeName: AuditBudget]>([:])

  init(cluster: ClusterRuntime, decided: @escaping RemoteDecision.Report) {
    self.cluster = cluster
    self.decided = decided
  }

  public static func forward(using system: SocketActorSystem) -> ClusterRuntime.Forward {
    { command, leader, deadline in
      do {
        return try await RemoteCall.with(timeout: ContinuousClock.now.duration(to: deadline)) {
          let actor = try ConfigActor.on(leader, using: system)
          if let person = Asker.current?() { return try await actor.propose(command.checkedBytes(), for: person).decoded }
          return try await actor.propose(command.checkedBytes()).decoded
        }
      } catch let error as MeshError {
        // Commands are idempotent, so a remote function that proposes may give the leader's answer as its own.
        throw MeshError(error.code, error.message, retryable: error.retryable)
      }
    }
  }

  /// Runs on the Raft leader, and answers a proposal that another node forwarded.
  func answer(_ bytes: [UInt8], for person: String) async throws -> ProposalReply {
    let outcome = try await take(bytes, for: person)
    return ProposalReply(outcome, applied: cluster.view.control.applied.index)
  }

  /// Commits the command if the caller has the right, and audits the commit or the refusal.
  private func take(_ bytes: [UInt8], for person: String) async throws -> Outcome {
    guard let command = try? ControlCommand(decoding: bytes) else {
      throw MeshError(.badArguments, "the command cannot be read; the nodes may run different versions")
    }
    guard let peer = RemoteCall.peer else { return try await cluster.proposeHere(command) }
    let control = cluster.view.control
    let rights = CommandRights(
      caller: peer.node, peerClass: PeerClass(of: peer, in: control, on: cluster.local.name), control: control,
      mayAnnounceAuthority: cluster.mayAnnounceAuthority(peer.node), linkHost: peer.host)
    switch rights.judge(command) {
    case .denied: throw cluster.refusal(rights.denial(of: command))
    case .skip: return .unchanged(revision: control.revision)
    case .notHolder(let role):
      let holder = control.roles[role].holder
      throw MeshError(
        .staleEpoch, holder.map { "\($0) holds the role \(role), not \(peer.node)" } ?? "nobody holds the role \(role)")
    case .propose(let allowed):
      let outcome =
        rights.peerClass == .worker
        ? try await commit(allowed, ofWorker: peer.node, judgedOn: control) : try await cluster.proposeHere(allowed)
      let audited = AuditedCommand(allowed)
      if case .applied = outcome, !audited.isRoutine {
        decided(RemoteDecision(subject: .command(audited), node: peer.node, person: person))
      }
      return outcome
    }
  }

  /// Commits a worker node's command, unless it would undo a drain or removal of the node since it was authorized.
  private func commit(_ command: ControlCommand, ofWorker node: NodeName, judgedOn control: ControlState) async throws
    -> Outcome
  {
    let isAdmitted = budgets.withLock { budgets in
      if budgets.count > control.rights.workers.count { budgets = budgets.filter { control.rights.isWorker($0.key) } }
      return budgets[node, default: AuditBudget(burst: Self.workerBurst)]
        .admits(at: EventLoop.monotonicNow(), perSecond: Self.workerRate)
    }
    guard isAdmitted else { throw MeshError(.unavailable, "the worker node \(node) has proposed too many commands; try again") }
    return try await cluster.proposeHere(command) { now in
      now.rights.isWorker(node) && now.desiredState(of: node) == control.desiredState(of: node)
    }
  }
}
