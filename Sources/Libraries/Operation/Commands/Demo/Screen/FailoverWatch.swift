import AdminProtocol
import Primitives

/// Compares successive views of the cluster, and says in words which nodes died and where their duties went.
struct FailoverWatch {
  /// The most recent exit of a node's process.
  struct Outage {
    let node: String
    let at: ContinuousClock.Instant
    let pagesBefore: TrafficGenerator.Counts
  }

  private(set) var outage: Outage?
  private var leader: String?
  private var holders: [String: String] = [:]
  private var down: Set<String> = []

  /// Changes within this time are taken for consequences of an outage.
  private static let aftermath: Duration = .seconds(8)

  mutating func nodeEnded(_ node: String, at now: ContinuousClock.Instant, pages: TrafficGenerator.Counts) {
    outage = Outage(node: node, at: now, pagesBefore: pages)
  }

  func isRecent(at now: ContinuousClock.Instant) -> Bool { outage.map { $0.at.duration(to: now) < Self.aftermath } ?? false }

  mutating func observe(_ members: [MemberInfo], _ roles: [RoleInfo], at now: ContinuousClock.Instant) -> [String] {
    func delay(after node: String) -> String {
      guard let outage, outage.node == node, isRecent(at: now) else { return "" }
      return " after \(oneDecimal(outage.at.duration(to: now).inSeconds)) s"
    }
    var events: [String] = []
    if let new = members.leader {
      if let old = leader, old != new { events.append("\(new) took over from \(old) as the leader\(delay(after: old))") }
      leader = new
    }
    for member in members {
      if ["dead", "left"].contains(member.state), down.insert(member.name).inserted {
        events.append(
          "the others saw that \(member.name) \(member.state == "dead" ? "is dead" : "has stopped")\(delay(after: member.name))"
        )
      } else if member.state == "alive", down.remove(member.name) != nil {
        events.append("\(member.name) is back in the cluster")
      }
    }
    for role in roles {
      guard let new = role.holder, let old = holders.updateValue(new, forKey: role.role), old != new else { continue }
      events.append("the role \(role.role) moved from \(old) to \(new)\(delay(after: old))")
    }
    return events
  }
}

extension [MemberInfo] {
  /// The name of the Raft leader, while it is alive.
  var leader: String? { first { $0.consensus == "leader" && $0.state == "alive" }?.name }
}
