import Cluster
import Consensus
import Distributed
import MeshActors
import Primitives
import Traffic
import Transport

/// Owns the budgets of global rate limits, and grants shares of the quota to other nodes.
public distributed actor RateLimitActor: MeshActor {
  public static let name = "rate-limits"
  public static let targets = [
    MeshTarget("lend(_:)", order: .concurrent) { (actor: RateLimitActor, ask: QuotaRequest) in try await actor.lend(ask) },
    MeshTarget("giveBack(_:)") { (actor: RateLimitActor, budget: [UInt8]) in try await actor.giveBack(budget) },
    MeshTarget("note(_:)") { (actor: RateLimitActor, note: RateLimitNote) in try await actor.note(note) },
  ]
  /// The names of these calls in released versions. They are frozen, although the module in them has changed.
  public static let wireNames = [
    "lend(_:)": "$s10MeshActors14RateLimitActorC4lendy7Traffic0cD4LoanVAE0cD3AskVYaKFTE",
    "giveBack(_:)": "$s10MeshActors14RateLimitActorC8giveBackySiSays5UInt8VGYaKFTE",
    "note(_:)": "$s10MeshActors14RateLimitActorC4noteyy7Traffic0cD4NoteVYaKFTE",
  ]

  private let cluster: ClusterRuntime
  private let wallMilliseconds: @Sendable () -> UInt64
  private let givenBack: @Sendable ([UInt8]) -> Int
  private let snapshots: SnapshotPublisher
  private var ledgers: RateLimitLedgers<NodeName>
  private var domains: (revision: LogIndex?, known: RateLimitDomains)?

  /// - Parameter givenBack: takes a budget's unused quota away from this node's proxy, and returns the amount.
  public init(
    cluster: ClusterRuntime, snapshots: SnapshotPublisher, wallMilliseconds: @escaping @Sendable () -> UInt64,
    actorSystem: SocketActorSystem,
    givenBack: @escaping @Sendable ([UInt8]) -> Int
  ) {
    self.cluster = cluster
    self.wallMilliseconds = wallMilliseconds
    self.givenBack = givenBack
    self.snapshots = snapshots
    ledgers = RateLimitLedgers(of: cluster.local.name)
    self.actorSystem = actorSystem
  }

  /// Grants quota from a budget, or forwards to its owner, since nodes may briefly disagree about the owner.
  public distributed func lend(_ ask: QuotaRequest) async throws -> RateLimitLoan {
    let ask = try await permitted(ask)
    let nodes = cluster.nodesInReach
    let node = ask.borrower.flatMap { try? NodeName($0) } ?? RemoteCall.caller ?? cluster.local.name
    if !ask.isLastTry, let owner = cluster.owner(ofRateLimit: ask.budget), owner != cluster.local.name {
      var passedOn = ask
      passedOn.isLastTry = true
      passedOn.borrower = node.string
      if let loan = try? await RateLimitActor.on(owner, using: actorSystem).lend(passedOn) { return loan }
    }
    return await lendHere(ask, to: node, among: nodes)
  }

  /// Restricts a worker node to requesting quota for itself, from its workloads' limits, without reporting others' quota.
  private func permitted(_ ask: QuotaRequest) async throws -> QuotaRequest {
    guard let caller = RemoteCall.peer, !cluster.peerClass(of: caller).speaksForTheLog else { return ask }
    let teams = cluster.view.control.rights.teamNames
    if domains?.known.teams != teams || domains?.revision != cluster.view.control.revision {
      let decoded = await snapshots.decoded
      if domains?.known.teams != teams || domains?.revision != decoded.revision {
        domains = (decoded.revision, RateLimitDomains(decoded.all, teams: teams))
      }
    }
    guard let grant = cluster.view.control.rights.workers[caller.node], domains?.known.allow(ask, under: grant) == true else {
      throw cluster.refusal(
        DeniedAction(
          .node(caller.node), mayNot: "borrow from this rate limit", needs: "a grant for a namespace that the limit applies to")
      )
    }
    var restricted = ask
    restricted.borrower = nil
    restricted.lent = 0
    return restricted
  }

  /// Lends from this node's ledger. If other nodes hold the quota, it recalls their unused part and tries once more.
  private func lendHere(_ ask: QuotaRequest, to node: NodeName, among nodes: [NodeName]) async -> RateLimitLoan {
    let first = ledgers.lend(ask, to: node, among: nodes.count, at: now)
    if case .recall(let holders) = first {
      for returned in await recall(ask.budget, from: holders) {
        ledgers.takeBack(returned.value, of: ask.budget, from: returned.key, at: now)
      }
    }
    // The first attempt has already booked the credit.
    var again = ask
    again.credit = 0
    let answer =
      if case .recall = first { ledgers.lend(again, to: node, among: nodes.count, mayRecall: false, at: now) } else { first }
    guard case .loan(let loan) = answer else { preconditionFailure("loans are called back once for an ask") }
    if loan.count > 0 { tellNext(RateLimitNote(ask, loan)) }
    return loan
  }

  private func recall(_ budget: [UInt8], from holders: [NodeName]) async -> [TaskResult<NodeName, Int>] {
    await askAll(holders) { [cluster, givenBack, actorSystem] holder in
      if holder == cluster.local.name { return givenBack(budget) }
      let count = try? await RemoteCall.with(timeout: RateLimitLimits.recallTime) {
        try await RateLimitActor.on(holder, using: actorSystem).giveBack(budget)
      }
      return count ?? 0
    }
  }

  /// Tells the budget's standby owner how much quota is granted, so that it can take over if this node fails.
  private func tellNext(_ note: RateLimitNote) {
    guard let next = cluster.owners(ofRateLimit: note.budget)?.next, next != cluster.local.name
    else { return }
    Task { [actorSystem] in try? await RateLimitActor.on(next, using: actorSystem).note(note) }
  }

  /// Gives back the unused part of this node's quota, which other nodes need.
  public distributed func giveBack(_ budget: [UInt8]) -> Int { givenBack(budget) }

  /// Records how much quota the budget's owner has granted in the current window.
  public distributed func note(_ note: RateLimitNote) { ledgers.note(note, at: now) }

  private var now: Int { Int(clamping: wallMilliseconds()) }
}
