import Primitives

/// A node as a candidate for roles.
public struct RoleCandidate: Hashable, Sendable {
  public enum Liveness: Sendable, Hashable { case alive, suspect, dead, left }

  public let name: NodeName
  public var liveness: Liveness
  /// Whether the node can hold the certificate-authority role.
  public var canIssue: Bool
  /// Whether the node is draining or leaving, and so must hold no role.
  public var isLeaving: Bool
  /// Whether the node's clock is so skewed that other nodes would reject the certificates it issues.
  public var hasWrongClock: Bool
  /// A worker node never holds a role.
  public var isWorker: Bool
  /// Whether the node lacks entries of the log or waits for its disk. It would lose a role at once, so none moves to it for balance.
  public var isBehind: Bool = false

  public init(
    name: NodeName, liveness: Liveness, canIssue: Bool = true, isLeaving: Bool = false, hasWrongClock: Bool = false,
    isWorker: Bool = false
  ) {
    self.isWorker = isWorker
    self.name = name
    self.liveness = liveness
    self.canIssue = canIssue
    self.isLeaving = isLeaving
    self.hasWrongClock = hasWrongClock
  }
}

public enum RoleAssignmentInput: Sendable, Equatable {
  case tick
  /// This node became the Raft leader; leases of the former leader's time may still run.
  case becameLeader
  case steppedDown
  /// Every member this node knows.
  case members([RoleCandidate])
  /// The roles as this node has applied them.
  case roles(RoleTable)
  /// A holder wants to keep its role. `leaderHoldsLease` is `Raft.holdsLease(at:)`: a leader that may have been replaced
  /// unknowingly must not prolong anything.
  case renewal(RoleRenewal, from: NodeName, leaderHoldsLease: Bool)
}

public enum RoleAssignmentEffect: Sendable, Equatable {
  /// Propose `ControlCommand.assignRole`, with the wall clock added.
  case assign(Role, to: NodeName, epoch: RoleEpoch, reason: String)
  case acknowledge(RoleRenewal, to: NodeName)
}

/// Decides, on the Raft leader, which node holds each role.
///
/// Two nodes must not act in one role at the same time. So a role moves only when its lease has certainly ended: the holder has
/// released the role, or has not renewed it for a full lease duration. This assumes that clocks run at the same rate. If they
/// do not, the former holder's requests are refused for their stale epoch. Renewals are not written to the Raft log, so an idle
/// cluster writes nothing.
///
/// A role with `isFencedByLog` acts only through log entries, and the log rejects the former holder's entries once the role is
/// reassigned. So a new leader takes such a role at once. After a leader fails, configuration changes wait only for the
/// election, and not for a lease to expire as well.
public struct RoleAssignment: Sendable, Equatable {
  public let local: NodeName
  public let settings: RoleSettings
  /// Extra time beyond its lease for a live holder under CPU overload, because moving a role costs all nodes work.
  public var gracePeriod: Duration = .zero
  private var members: [RoleCandidate] = []
  private var roles = RoleTable()
  private var leadership: Leadership?

  private struct Leadership: Sendable, Equatable {
    let since: Instant
    /// When roles or living members last changed.
    var changed: Instant
    var leases: [GrantedLease]
    /// Nodes that let a lease expire, with the time until which they have the lowest priority.
    var penalties: [NodeName: Instant] = [:]
    /// Roles exempt from rebalancing: those that this leader acquired during its term, and those that an operator moved.
    var settled: Set<Role> = []
  }

  /// What the leader knows of a role's present epoch.
  private struct GrantedLease: Sendable, Equatable {
    var epoch: RoleEpoch
    /// The time by which the lease has certainly expired, unless it is renewed.
    var endsAt: Instant
    /// True when the leader refuses renewals so that the role moves for balance.
    var isRetiring = false
    /// How long to wait for a proposed assignment. Once set, this epoch is never renewed, as the proposal may commit late.
    var proposedUntil: Instant?
    /// No node could take the role when it was last decided: nothing was proposed.
    var lacksCandidate = false
    /// The node that the role was last proposed for.
    var proposedTo: NodeName?
  }

  public init(local: NodeName, settings: RoleSettings = RoleSettings()) {
    self.local = local
    self.settings = settings
  }

  public mutating func handle(
    _ input: RoleAssignmentInput, at now: Instant, into effects: inout [RoleAssignmentEffect]
  ) {
    switch input {
    case .tick: break
    case .becameLeader: begin(at: now)
    case .steppedDown: leadership = nil
    case .members(let candidates): see(candidates, at: now)
    case .roles(let table): see(table, at: now)
    case .renewal(let renewal, let holder, let leaderHoldsLease):
      if leaderHoldsLease { renew(renewal, from: holder, at: now, into: &effects) }
    }
    decide(at: now, into: &effects)
  }

  /// When to feed `tick` next.
  public var nextDeadline: Instant {
    guard let leadership else { return .distantFuture }
    var deadlines = Role.allCases.map { leadership.leases[slot($0)].proposedUntil ?? lapse(of: $0, leadership) }
    if isUnbalanced(leadership) { deadlines.append(leadership.changed + settings.balanceDelay) }
    let awaitsFormation = Role.allCases.contains {
      roles[$0].epoch == .zero && leadership.leases[slot($0)].proposedUntil == nil
    }
    if awaitsFormation { deadlines.append(leadership.since + settings.formation) }
    return deadlines.min() ?? .distantFuture
  }

  // MARK: Evidence

  private mutating func begin(at now: Instant) {
    let leases = Role.allCases.map { GrantedLease(epoch: roles[$0].epoch, endsAt: now + settings.grace) }
    leadership = Leadership(since: now, changed: now, leases: leases)
  }

  private mutating func see(_ candidates: [RoleCandidate], at now: Instant) {
    let sorted = candidates.filter { !$0.isWorker }.sorted { $0.name < $1.name }
    let hasAliveSetChanged =
      sorted.filter { $0.liveness == .alive }.map(\.name) != members.filter { $0.liveness == .alive }.map(\.name)
    // The changed members may include a candidate for a role that had none, so end that role's wait.
    if sorted != members, var leadership {
      for index in leadership.leases.indices where leadership.leases[index].lacksCandidate {
        leadership.leases[index].proposedUntil = now
      }
      self.leadership = leadership
    }
    members = sorted
    if hasAliveSetChanged { leadership?.changed = now }
  }

  /// Takes over the applied roles, and starts a lease for each role that has a new epoch.
  private mutating func see(_ table: RoleTable, at now: Instant) {
    for role in Role.allCases where table[role] != roles[role] {
      leadership?.changed = now
      if table[role].epoch != roles[role].epoch {
        // The former leader may have granted and renewed this lease before this node applied the assignment.
        let start = leadership?.since ?? now
        let slot = slot(role)
        if let target = leadership?.leases[slot].proposedTo, table[role].holder == target { leadership?.settled.insert(role) }
        leadership?.leases[slot] = GrantedLease(
          epoch: table[role].epoch, endsAt: max(now + settings.leaseDuration, start + settings.grace))
      }
    }
    roles = table
  }

  private mutating func renew(
    _ renewal: RoleRenewal, from holder: NodeName, at now: Instant, into effects: inout [RoleAssignmentEffect]
  ) {
    guard var leadership else { return }
    var lease = leadership.leases[slot(renewal.role)]
    let state = roles[renewal.role]
    let isFromPresentHolder: Bool = state.holder == holder && state.epoch == renewal.epoch
    let isMoving: Bool = lease.proposedUntil != nil || lease.isRetiring
    guard isFromPresentHolder, !isMoving else { return }
    guard member(holder)?.isLeaving != true, !isUnfitByClock(holder, with: renewal.role) else { return }
    // The holder counts its lease from when it sent the renewal, so its lease ends no later than this.
    lease.endsAt = max(lease.endsAt, now + settings.leaseDuration)
    leadership.leases[slot(renewal.role)] = lease
    self.leadership = leadership
    effects.append(.acknowledge(renewal, to: holder))
  }

  private func slot(_ role: Role) -> Int { Int(role.rawValue) - 1 }
  private func member(_ name: NodeName) -> RoleCandidate? { members.first { $0.name == name } }

  /// Whether the holder's clock makes it unfit for a role that another node could take.
  private func isUnfitByClock(_ holder: NodeName, with role: Role) -> Bool {
    role == .certificateAuthority && member(holder)?.hasWrongClock == true
      && eligible(for: role).contains { $0.liveness == .alive && !$0.hasWrongClock }
  }

  // MARK: Decisions

  /// The role tied to the leader is assigned first, then the role with the fewest eligible holders.
  private static let order: [Role] = [.configuration, .certificateAuthority, .discovery]

  /// Proposes a holder for each role that needs one. Then marks as retiring the roles that are to move on request or for
  /// balance: their leases are no longer renewed, so a later call reassigns them.
  private mutating func decide(at now: Instant, into effects: inout [RoleAssignmentEffect]) {
    guard var leadership else { return }
    leadership.penalties = leadership.penalties.filter { $0.value > now }
    var planned: [NodeName] = []
    for role in Self.order {
      if let proposedUntil = leadership.leases[slot(role)].proposedUntil, now < proposedUntil { continue }
      guard let reason = reasonToAssign(role, leadership, at: now) else { continue }
      // A holder that was not made to retire has let its lease expire, and is chosen last for a while.
      if let holder = roles[role].holder, !leadership.leases[slot(role)].isRetiring, !role.isFencedByLog {
        leadership.penalties[holder] = now + settings.penalty
      }
      leadership.leases[slot(role)].proposedUntil = now + settings.proposalTimeout + gracePeriod
      let target = preferred(for: role) ?? ownClaim(to: role) ?? choice(for: role, leadership, planned: planned)
      leadership.leases[slot(role)].lacksCandidate = target == nil
      leadership.leases[slot(role)].proposedTo = target
      guard let target else { continue }
      planned.append(target)
      effects.append(.assign(role, to: target, epoch: roles[role].epoch.next, reason: reason))
    }
    for role in Self.order where isAskedToMove(role) { leadership.leases[slot(role)].isRetiring = true }
    if now >= leadership.changed + settings.balanceDelay, let role = roleToRetire(leadership) {
      leadership.leases[slot(role)].isRetiring = true
      leadership.changed = now
    }
    self.leadership = leadership
  }

  /// Why the role needs a holder now, or nil.
  private func reasonToAssign(_ role: Role, _ leadership: Leadership, at now: Instant) -> String? {
    let lease = leadership.leases[slot(role)]
    guard let holder = roles[role].holder else {
      if roles[role].epoch > .zero {
        return roles[role].preferred.map { "given back to move to \($0) on request" } ?? "given back"
      }
      let isFormed = members.count { $0.liveness == .alive } >= Role.allCases.count
      return isFormed || now >= leadership.since + settings.formation ? "first assignment" : nil
    }
    if role.isFencedByLog, holder != local, ownClaim(to: role) != nil {
      if !leadership.settled.contains(role) { return "follows the Raft leader" }
      if member(holder)?.liveness == .dead { return "\(holder) is dead" }
      if member(holder)?.liveness == .left { return "\(holder) stopped" }
    }
    if now >= lapse(of: role, leadership) {
      if lease.isRetiring, let preferred = roles[role].preferred { return "moved from \(holder) to \(preferred) on request" }
      if lease.isRetiring { return "moved from \(holder) for balance" }
      switch member(holder)?.liveness {
      case .dead: return "\(holder) is dead"
      case .left: return "\(holder) stopped"
      case .alive, .suspect, nil:
        return isUnfitByClock(holder, with: role) ? "the clock of \(holder) is wrong" : "the lease of \(holder) ended"
      }
    }
    if mutated(.assignEarly), member(holder)?.liveness != .alive { return "the holder seems dead" }
    // Being declared dead is not enough: the holder may only be partitioned, and act until its lease ends.
    return nil
  }

  /// Returns the time at which the role is revoked if its holder does not renew the lease.
  private func lapse(of role: Role, _ leadership: Leadership) -> Instant {
    let lease: GrantedLease = leadership.leases[slot(role)]
    guard gracePeriod > .zero, !lease.isRetiring, let holder = roles[role].holder.flatMap(member), !holder.isLeaving,
      holder.liveness == .alive || holder.liveness == .suspect
    else { return lease.endsAt }
    return lease.endsAt + gracePeriod
  }

  /// The members that may take the role: the alive ones, or the suspected ones if none is alive. A node with a wrong clock may
  /// become the certificate authority only if no alive node with a right clock can.
  private func eligible(for role: Role) -> [RoleCandidate] {
    let able = members.filter { !$0.isLeaving && (role != .certificateAuthority || $0.canIssue) }
    var alive = able.filter { $0.liveness == .alive }
    if role == .certificateAuthority, alive.contains(where: { !$0.hasWrongClock }) { alive.removeAll(where: \.hasWrongClock) }
    return alive.isEmpty ? able.filter { $0.liveness == .suspect } : alive
  }

  /// Returns this node if the role is best held by the Raft leader, which saves each change a network hop.
  private func ownClaim(to role: Role) -> NodeName? {
    role.isFencedByLog && member(local)?.isLeaving != true ? local : nil
  }

  /// The operator's preferred holder, if that node can take the role now.
  private func preferred(for role: Role) -> NodeName? {
    guard let wanted = roles[role].preferred else { return nil }
    return eligible(for: role).first { $0.name == wanted && $0.liveness == .alive }?.name
  }

  private func isAskedToMove(_ role: Role) -> Bool {
    guard roles[role].holder != nil, let wanted = preferred(for: role) else { return false }
    return roles[role].holder != wanted
  }

  /// Picks the eligible node with the fewest roles, avoiding nodes that recently let a lease expire. Ties go by name.
  private func choice(for role: Role, _ leadership: Leadership, planned: [NodeName]) -> NodeName? {
    func burden(_ name: NodeName) -> Int {
      Role.allCases.count { $0 != role && roles[$0].holder == name } + planned.count { $0 == name }
    }
    let isRetiring: Bool = leadership.leases[slot(role)].isRetiring
    return eligible(for: role).min { a, b in
      let lapsedA = leadership.penalties[a.name] != nil
      let lapsedB = leadership.penalties[b.name] != nil
      if lapsedA != lapsedB { return lapsedB }
      let loadA = burden(a.name)
      let loadB = burden(b.name)
      if loadA != loadB { return loadA < loadB }
      return isRetiring && a.isBehind != b.isBehind ? b.isBehind : a.name < b.name
    }?.name
  }

  private func isUnbalanced(_ leadership: Leadership) -> Bool { roleToRetire(leadership) != nil }

  /// A role to rebalance: its holder also has another role, while an eligible node that has caught up has none.
  private func roleToRetire(_ leadership: Leadership) -> Role? {
    guard !leadership.leases.contains(where: { $0.isRetiring || $0.proposedUntil != nil }) else { return nil }
    return Self.order.reversed().first { role in
      guard !role.isFencedByLog, let holder = roles[role].holder, roles.roles(heldBy: holder).count > 1 else { return false }
      return eligible(for: role).contains {
        $0.liveness == .alive && !$0.isBehind && leadership.penalties[$0.name] == nil && roles.roles(heldBy: $0.name).isEmpty
      }
    }
  }
}
