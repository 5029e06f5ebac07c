import MeshObjects
import Testing

@testable import ACMEControl

@Suite struct StepSlotsTests {
  /// Begins steps until there is no room, and returns their number.
  private func fill(_ slots: inout StepSlots, team: String?, makesKey: Bool = false) -> Int {
    var count = 0
    while slots.hasRoom(team: team, makesKey: makesKey) {
      slots.take(
        for: ObjectKey(kind: .certificate, namespace: team ?? "bank", name: "c\(count)"), team: team, makesKey: makesKey)
      count += 1
    }
    return count
  }

  @Test func `teams whose servers never answer leave room for every other team and for the rest`() {
    var slots = StepSlots()
    #expect(fill(&slots, team: "slow") == OrderLimits.teamStepsMax)
    for number in 0..<20 { #expect(fill(&slots, team: "t\(number)") == 1) }
    #expect(fill(&slots, team: "new", makesKey: true) == 1)
    #expect(fill(&slots, team: nil) == OrderLimits.stepsMax)
  }

  @Test func `teams make few keys at once`() {
    var slots = StepSlots()
    #expect(fill(&slots, team: "a", makesKey: true) == OrderLimits.teamKeysMax)
    #expect(!slots.hasRoom(team: "b", makesKey: true) && slots.hasRoom(team: nil, makesKey: true))
    slots.release(ObjectKey(kind: .certificate, namespace: "a", name: "c0"))
    #expect(slots.hasRoom(team: "b", makesKey: true))
  }
}
