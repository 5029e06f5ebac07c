import MeshObjects

/// Limits concurrent steps of accounts and orders. Teams choose their own servers, which may be slow on purpose, so a team's
/// server never delays anybody outside that team.
struct StepSlots {
  private struct Slot {
    let team: String?
    let makesKey: Bool
  }

  private var taken: [ObjectKey: Slot] = [:]

  /// - Parameter team: nil for an object that is no team's.
  func hasRoom(team: String?, makesKey: Bool) -> Bool {
    let stepsOfOwner: Int = taken.values.count { $0.team == team }
    guard team != nil else { return stepsOfOwner < OrderLimits.stepsMax }
    let ofTeams: [Slot] = taken.values.filter { $0.team != nil }
    if makesKey, ofTeams.count(where: \.makesKey) >= OrderLimits.teamKeysMax { return false }
    // Each team may always run one step. Further steps share a limit with those of all teams.
    let isTeamsFirstStep: Bool = stepsOfOwner == 0
    return isTeamsFirstStep || ofTeams.count < OrderLimits.teamStepsMax
  }

  mutating func take(for key: ObjectKey, team: String?, makesKey: Bool) { taken[key] = Slot(team: team, makesKey: makesKey) }

  mutating func release(_ key: ObjectKey) { taken[key] = nil }
}
