import AdminProtocol
import Primitives

extension Command {
  static let members = Command(
    "members", .inspect, scope: .cluster, summary: "list the nodes of the cluster and their state",
    discussion: """
      * marks the node that answered. A node is in one of these states:
        alive: it answers
        suspect: it has missed a probe, and is declared dead unless it answers soon
        dead: it does not answer
        stopped: it was shut down and is still a member; JSON and YAML say left
        maintenance: its host is in maintenance; JSON and YAML have the field maintenance beside the state
        left: it has left the cluster, and is being removed
        unseen: it is expected, but has not been seen since this node started; JSON and YAML have it only with --state unseen
        refused, cut-off, lagging, diverged, disk-fault: it runs, and top says what is wrong; JSON and YAML have health.trouble

      A narrow terminal gets fewer columns; -o wide shows all, and adds each node's incarnation and version. Nodes are sorted
      by name; for the next page, give the last name to --after.
      """,
    examples: ["mesh-node members", "mesh-node members --watch"],
    options: [
      watchOption, .value("state", "STATE", "only nodes in this state"), .value("limit", "COUNT", "at most this many nodes"),
      .value("after", "NODE", "only nodes whose names come after this one"),
    ], formats: OutputFormat.names + ["wide"]
  ) { arguments in
    let query = ["state", "limit", "after"].compactMap { name in arguments.value(name).map { "\(name)=\(queryEscaped($0))" } }
    let unseen = try arguments.format == .table ? ["unseen=true"] : []
    let isWide = arguments.value("output") == "wide"
    return try await watching(
      arguments, AdminAPI.members, query: (query + unseen).joined(separator: "&"),
      compare: { members in members.map { $0.withoutAge } },
      table: { members in
        guard query.isEmpty, let margin = voterMargin(of: members) else { return memberLines(members, isWide: isWide) }
        // The note goes to standard error, since scripts read the table line by line.
        if !Terminal.isInteractive { Terminal.errorLine("note: \(margin)") }
        return memberLines(members, isWide: isWide) + (Terminal.isInteractive ? [""] + Terminal.wrapped(margin) : [])
      })
  }
}

extension AdminClient {
  func voterMargin(timeout: Duration = .seconds(10)) throws -> VoterMargin {
    VoterMargin(try call(AdminAPI.members, query: "unseen=true", timeout: timeout))
  }
}

extension MemberInfo {
  /// A copy without the time in the current state, which always changes.
  fileprivate var withoutAge: MemberInfo {
    var member = self
    member.since = 0
    member.health = health?.steady
    return member
  }
}

/// A note on how many voters may fail, or that this node seems to be cut off.
/// Outside a terminal there is a note only if the cluster has enough nodes for more voters.
private func voterMargin(of members: [MemberInfo]) -> String? {
  if members.count > 2, members.count(where: { $0.shownState != "dead" }) == 1, Terminal.isInteractive {
    return "this node reaches no other node, so it may be the one that is cut off; look from another host"
  }
  let votes = VoterMargin(members)
  let voters = votes.voters
  let margin = votes.count
  // Spares first replace the voters that are down, and it takes two more voters to survive one more failure.
  let couldHaveMore = votes.spares.count - votes.down.count >= 2
  guard margin >= 0, members.count > 1, Terminal.isInteractive || couldHaveMore else { return nil }
  let dispensable = margin == 0 ? "no running voter" : "\(margin) of the running voters"
  // Nodes that have just joined get their votes a few seconds later, so the setting may already be high enough.
  let advice = couldHaveMore ? "; the cluster adds voters up to the number that \"voters\" in the cluster file sets" : ""
  return "\(voters.count) of \(members.count) nodes vote; \(dispensable) may fail without stopping changes\(advice)"
}

func memberLines(_ members: [MemberInfo], isWide: Bool = false) -> [String] {
  let heads = ["NODE", "ADDRESS", "STATE", "SINCE", "CONSENSUS", "ROLES", "WORKLOADS", "REVISION", "LOCALITY"]
  var table = Table(columns: heads + (isWide ? ["INCARNATION", "VERSION"] : []), states: [2])
  table.gap = 2
  for member in members {
    func ifSeen(_ text: String) -> String { member.state == MemberInfo.unseen ? "" : text }
    let name = member.isLocal ? member.name + "*" : member.name
    let cells: [String] = [
      name, [member.address, member.secondAddress].compactMap(\.self).joined(separator: ","), member.shownState,
      ifSeen(age(member.since)), member.allow == nil ? member.consensus : "worker", member.roles.joined(separator: ","),
      ifSeen("\(member.workloads)"), member.revision.map { "\($0)" } ?? "-", member.locality,
    ]
    table.row(cells + (isWide ? [ifSeen("\(member.incarnation)"), member.version ?? ""] : []))
  }
  if !isWide, let window = Terminal.width { table = table.fitted(to: window, columnsMin: 6) }
  var grants = Table("WORKER NODE", "MAY RUN")
  for member in members where member.allow != nil { grants.row(member.name, member.allow?.joined(separator: ",") ?? "") }
  let lines = table.lines + (grants.isEmpty ? [] : [""] + grants.lines)
  let draining = members.filter { $0.posture == "draining" }.map(\.name)
  if draining.isEmpty { return lines }
  return lines + [""] + draining.flatMap { Terminal.wrapped("to put \($0) back into service: mesh-node node undrain \($0)") }
}

/// The member counts as `status` prints them.
func memberCounts(_ status: NodeStatus) -> String {
  let members = status.members
  let stopped = status.stoppedNodes.count
  // `members.left` includes the nodes that were only stopped.
  let shownUnlessZero = [(members.left - stopped, "left"), (status.unseenNodes.count, MemberInfo.unseen)]
  let alwaysShown = [(members.alive, "alive"), (members.suspect, "suspect"), (members.dead, "dead"), (stopped, "stopped")]
  let counts = alwaysShown + shownUnlessZero.filter { $0.0 > 0 }
  return counts.map { "\($0.0) \($0.1)" }.joined(separator: ", ")
}
