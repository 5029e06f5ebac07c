import Testing

@testable import Admin
@testable import AdminProtocol

@Suite struct ShownStateTests {
  @Test(arguments: [(nil, "stopped"), ("draining", "stopped"), ("leaving", "left"), ("gone", "left")] as [(String?, String)])
  func `a role's holder that said goodbye is stopped, unless it has left for good`(posture: String?, shown: String) {
    let role = RoleInfo(
      role: "discovery", holder: "n2", epoch: 1, holderState: "left", holderPosture: posture, reason: "", isConfirmed: true,
      hasLeader: true)
    #expect(role.shownHolderState == shown)
  }
}
