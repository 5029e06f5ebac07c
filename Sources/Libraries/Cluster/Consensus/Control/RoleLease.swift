import Primitives

/// Times of role leases. The same on every node.
public struct RoleSettings: Sendable, Equatable {
  /// How long a holder may act after it sent a renewal that was acknowledged.
  public var leaseDuration: Duration = .milliseconds(1000)
  public var renewalInterval: Duration = .milliseconds(250)
  /// A renewal may go this much earlier, so that it shares a packet with the answer to a heartbeat.
  public var renewalLead: Duration = .milliseconds(75)
  /// The renewal interval until the first acknowledgement. A new leader needs a heartbeat before it can extend leases.
  public var acquisitionInterval: Duration = .milliseconds(50)
  /// How long a new leader waits for a holder that has not contacted it: a role lease plus the shortest election timeout, since
  /// the former leader may have renewed the lease until its own ended.
  public var grace: Duration = .milliseconds(1400)
  /// How long the very first assignment waits for three nodes to choose from.
  public var formation: Duration = .milliseconds(1000)
  /// How long a proposed assignment may take before it is proposed again.
  public var proposalTimeout: Duration = .milliseconds(1000)
  /// Roles and members have to be unchanged this long before a role moves only for balance.
  public var balanceDelay: Duration = .seconds(10)
  /// A node whose lease ran out is chosen last for this long.
  public var penalty: Duration = .seconds(30)

  public init() {}
}

/// A holder's request to keep a role, and the leader's acknowledgement of it.
public struct RoleRenewal: Hashable, Sendable {
  public let role: Role
  public let epoch: RoleEpoch
  /// The holder's monotonic time when it sent the renewal. The leader echoes it in the acknowledgement.
  public let sentAt: Instant

  public init(role: Role, epoch: RoleEpoch, sentAt: Instant) {
    self.role = role
    self.epoch = epoch
    self.sentAt = sentAt
  }

  /// 18 bytes or fewer.
  public func encode(to writer: inout ByteWriter) {
    writer.uint8(role.rawValue)
    writer.varint(epoch.number)
    writer.uint64(sentAt.nanoseconds)
  }

  public init(from reader: inout ByteReader) throws(ByteError) {
    role = try Role(from: &reader)
    epoch = RoleEpoch(try reader.boundedNumber())
    sentAt = Instant(nanoseconds: try reader.uint64())
  }
}

public enum RoleLeaseInput: Sendable, Equatable {
  case tick
  /// This node is answering a Raft message, so a renewal that is nearly due can share its packet.
  case heartbeat
  /// The roles as this node has applied them.
  case roles(RoleTable)
  /// The leader's acknowledgement.
  case acknowledged(RoleRenewal)
  /// This node is about to leave or drains: it gives its roles back and takes none.
  case leaving
  /// This node has stopped leaving or draining, and accepts roles again.
  case staying
}

public enum RoleLeaseEffect: Sendable, Equatable {
  /// Send to the Raft leader, or hand to the local `RoleAssignment` when this node leads. Dropped when none is known.
  case renew(RoleRenewal)
  /// This node may act under the role from now on.
  case acquired(Role, RoleEpoch)
  /// This node no longer holds the role, and must stop any actions in flight.
  case lost(Role, RoleEpoch)
  /// Propose `ControlCommand.releaseRole`, through the leader.
  case release(Role, RoleEpoch)
}

/// The holder's side of role leases. A node acts only within one lease duration of *sending* its last acknowledged renewal, by
/// its monotonic clock, so a paused process wakes to an expired lease. For a role fenced by the log, the log alone decides, and
/// renewals only signal liveness.
public struct RoleLease: Sendable, Equatable {
  public let local: NodeName
  public let settings: RoleSettings
  private var leases: [Lease?] = Role.allCases.map { _ in nil }
  /// The last released epoch of each role. The release may still be in flight, so that epoch is never used again.
  private var givenBack: [RoleEpoch?] = Role.allCases.map { _ in nil }
  private var isLeaving = false

  private struct Lease: Sendable, Equatable {
    let epoch: RoleEpoch
    var nextRenewal: Instant
    /// Nil until the first acknowledgement and after the lease ran out.
    var validUntil: Instant?
  }

  public init(local: NodeName, settings: RoleSettings = RoleSettings()) {
    self.local = local
    self.settings = settings
  }

  /// Returns the role's fencing epoch, or nil if this node does not currently hold the role. Call it immediately before every
  /// action, with a fresh clock reading.
  public func epoch(of role: Role, at now: Instant) -> RoleEpoch? {
    guard let lease = leases[slot(role)] else { return nil }
    if role.isFencedByLog { return lease.epoch }
    guard let end = lease.validUntil, now < end || mutated(.actWithoutLease) else { return nil }
    return lease.epoch
  }

  /// Whether a leader has acknowledged this node as the holder within the last lease. A role that the log fences needs no lease to
  /// act, so a node that is cut off would otherwise go on claiming it.
  public func isConfirmed(_ role: Role, at now: Instant) -> Bool { leases[slot(role)]?.validUntil.map { now < $0 } ?? false }

  public var nextDeadline: Instant {
    leases.reduce(.distantFuture) { earliest, lease in
      guard let lease else { return earliest }
      return min(earliest, lease.nextRenewal, lease.validUntil ?? .distantFuture)
    }
  }

  public mutating func handle(_ input: RoleLeaseInput, at now: Instant, into effects: inout [RoleLeaseEffect]) {
    switch input {
    case .tick, .heartbeat: break
    case .roles(let table): follow(table, at: now, into: &effects)
    case .acknowledged(let renewal): acknowledge(renewal, at: now, into: &effects)
    case .leaving: leave(into: &effects)
    case .staying: isLeaving = false
    }
    let lead = input == .heartbeat ? settings.renewalLead : .zero
    for role in Role.allCases { keep(role, lead: lead, at: now, into: &effects) }
  }

  private func slot(_ role: Role) -> Int { Int(role.rawValue) - 1 }

  /// Aligns the leases with the log: drops those that it has reassigned, gives back a role that an operator wants elsewhere,
  /// and starts a lease for a role that is newly assigned to this node.
  private mutating func follow(_ table: RoleTable, at now: Instant, into effects: inout [RoleLeaseEffect]) {
    for role in Role.allCases {
      let state = table[role]
      let isOurs = state.holder == local && (!isLeaving || mutated(.actAfterHandingOver))
      if let lease = leases[slot(role)], !isOurs || state.epoch != lease.epoch {
        leases[slot(role)] = nil
        if lease.validUntil != nil || role.isFencedByLog { effects.append(.lost(role, lease.epoch)) }
      }
      if isOurs, let preferred = state.preferred, preferred != local {
        giveBack(role, into: &effects)
      } else if isOurs && leases[slot(role)] == nil && givenBack[slot(role)] != state.epoch {
        leases[slot(role)] = Lease(epoch: state.epoch, nextRenewal: now)
        if role.isFencedByLog { effects.append(.acquired(role, state.epoch)) }
      }
    }
  }

  private mutating func acknowledge(_ renewal: RoleRenewal, at now: Instant, into effects: inout [RoleLeaseEffect]) {
    guard var lease = leases[slot(renewal.role)], lease.epoch == renewal.epoch, renewal.sentAt <= now else { return }
    let end = renewal.sentAt + settings.leaseDuration
    guard end > now else { return }
    if lease.validUntil == nil, !renewal.role.isFencedByLog { effects.append(.acquired(renewal.role, renewal.epoch)) }
    lease.validUntil = max(end, lease.validUntil ?? .zero)
    leases[slot(renewal.role)] = lease
  }

  private mutating func leave(into effects: inout [RoleLeaseEffect]) {
    isLeaving = true
    for role in Role.allCases { giveBack(role, into: &effects) }
  }

  /// Stops acting before proposing the release, so that the next holder cannot overlap with this one.
  private mutating func giveBack(_ role: Role, into effects: inout [RoleLeaseEffect]) {
    guard let lease = leases[slot(role)] else { return }
    givenBack[slot(role)] = lease.epoch
    if !mutated(.actAfterHandingOver) { leases[slot(role)] = nil }
    if lease.validUntil != nil || role.isFencedByLog { effects.append(.lost(role, lease.epoch)) }
    effects.append(.release(role, lease.epoch))
  }

  /// Expires the role's lease or renews it, as due. A valid lease may be renewed up to `lead` early.
  private mutating func keep(_ role: Role, lead: Duration, at now: Instant, into effects: inout [RoleLeaseEffect]) {
    guard var lease = leases[slot(role)] else { return }
    if let end = lease.validUntil, now >= end, !mutated(.actWithoutLease) {
      lease.validUntil = nil
      if !role.isFencedByLog { effects.append(.lost(role, lease.epoch)) }
    }
    let isAcquiring: Bool = lease.validUntil == nil
    if now + (isAcquiring ? .zero : lead) >= lease.nextRenewal {
      lease.nextRenewal = now + (isAcquiring ? settings.acquisitionInterval : settings.renewalInterval)
      effects.append(.renew(RoleRenewal(role: role, epoch: lease.epoch, sentAt: now)))
    }
    leases[slot(role)] = lease
  }
}
