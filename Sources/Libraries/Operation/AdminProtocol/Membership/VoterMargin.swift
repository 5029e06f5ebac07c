/// How many voters may stop before the cluster loses its quorum. Every command that takes a node out asks this.
public struct VoterMargin {
  public let voters: [String]
  /// The voters that do not work.
  public let down: [MemberInfo]
  /// The working control nodes that could take a vote.
  public let spares: [String]
  private let running: [String]

  /// - Parameters:
  ///   - members: all members, including the unseen ones, which may be voters.
  ///   - answers: whether a node runs, for callers that know better than gossip.
  public init(_ members: [MemberInfo], answers: (MemberInfo) -> Bool = { $0.state == "alive" }) {
    let running = members.filter(answers)
    let working = running.filter { $0.health?.preventsVoting != true }
    let names = Set(working.map(\.name))
    voters = members.filter(\.votes).map(\.name)
    down = members.filter { $0.votes && !names.contains($0.name) }
    spares = working.filter { !$0.votes && $0.allow == nil && $0.posture == nil }.map(\.name)
    self.running = running.map(\.name)
  }

  /// How many more voters may stop. It is negative if the quorum is already lost.
  public var count: Int { voters.count - down.count - (voters.count / 2 + 1) }

  /// Says why the nodes that run on would lose their quorum if this one stopped. Nil if they would not.
  public func lossOfQuorum(without name: String) -> String? {
    let isNeeded = count == 0 && voters.contains(name) && !down.contains { $0.name == name }
    guard isNeeded, running.contains(where: { $0 != name }) else { return nil }
    let fewVoters = voters.count == 1 ? "\(name) is the only voter" : "only \(voters.count) nodes vote"
    return "\(down.isEmpty ? fewVoters : statesOfDown), so without \(name) the mesh has no quorum"
  }

  public var statesOfDown: String {
    down.map { member in
      let isSilent = member.state == "alive" && member.health?.preventsVoting != true
      return isSilent ? "\(member.name) does not answer" : "the state of \(member.name) is '\(member.shownState)'"
    }.joined(separator: ", ")
  }
}

extension MemberInfo {
  fileprivate var votes: Bool { ["leader", "voter"].contains(consensus) }
}

extension MemberHealthInfo {
  /// A lagging node serves an old revision, but its log is whole.
  fileprivate var preventsVoting: Bool { trouble != nil && trouble != "lagging" }
}
