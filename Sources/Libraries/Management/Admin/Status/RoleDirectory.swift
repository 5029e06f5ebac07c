import AdminProtocol
import Cluster
import Consensus
import Membership
import MeshActors
import Primitives

/// The roles with their holders, and how they came to them.
struct RoleDirectory {
  let cluster: ClusterRuntime
  let meshTraffic: TrafficCollection

  /// People ask for the roles during a failover, so a silent node must not delay the answer for long.
  private static let eventsTimeout: Duration = .milliseconds(300)
  /// For each role. The dashboard shows the rest.
  private static let movesMax: Int = 5

  func roles(withMoves: Bool) async -> [RoleInfo] {
    // A worker node may not read other nodes' events.
    let asksOthers = withMoves && !cluster.isWorker
    let events: [ClusterEvent] = asksOthers ? await meshTraffic.events(within: Self.eventsTimeout) : []
    let confirmedHere: [Role] = await cluster.confirmedRoles()
    let view = cluster.view
    let timeline = ClusterEvent.merged([events, ClusterEvents.roles(view.control)])
    let hasLeader = view.raft.leader != nil && view.quorum.isReachable
    return Role.allCases.map { role in
      let state = view.control.roles[role]
      let liveness: MemberState? = state.holder.flatMap { view.member($0)?.state }
      let posture = state.holder.map { view.control.desiredState(of: $0) } ?? .active
      let holderState: String = state.holder == nil ? "-" : (liveness.map { "\($0)" } ?? "unknown")
      let holderPosture: String? = posture == .active ? nil : "\(posture)"
      let assignedAt: String? = state.assignedAt == 0 ? nil : UTCTime.text(milliseconds: state.assignedAt)
      let isConfirmed =
        state.holder == cluster.local.name ? confirmedHere.contains(role) : hasLeader && liveness?.isLive == true
      return RoleInfo(
        role: "\(role)", holder: state.holder?.string, epoch: state.epoch.number,
        holderState: holderState, holderPosture: holderPosture, assignedAt: assignedAt, reason: state.reason,
        isConfirmed: isConfirmed,
        hasLeader: hasLeader, moves: withMoves ? Self.moves(of: "\(role)", in: timeline) : nil)
    }
  }

  /// Newest first, without the role's very first assignment.
  private static func moves(of role: String, in timeline: [ClusterEvent]) -> [RoleMove] {
    let byEpoch = Dictionary(timeline.filter { $0.role == role }.map { ($0.epoch ?? 0, $0) }) { first, _ in first }
    return byEpoch.keys.filter { $0 > 1 }.sorted(by: >).prefix(movesMax).compactMap { epoch in
      byEpoch[epoch].map { event in
        RoleMove(
          time: UTCTime.text(milliseconds: event.time), epoch: epoch, from: byEpoch[epoch - 1]?.holder, to: event.holder,
          reason: event.reason ?? "")
      }
    }
  }
}
