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
    let own: Int = taken.values.count { $0.team == team }
    guard team != nil else { return own < OrderLimits.stepsMax }
    let ofTeams: [Slot] = taken.values.filter { $0.team != nil }
    if makesKey, ofTeams.count(where: \.makesKey) >= OrderLimits.teamKeysMax { return false }
    return own == 0 || ofTeams.count < OrderLimits.teamStepsMax
  }

  mutating func take(for key: ObjectKey, team: String?, makesKey: Bool) { taken[key] = Slot(team: team, makesKey: makesKey) }

  mutating func release(_ key: ObjectKey) { taken[key] = nil }
}
