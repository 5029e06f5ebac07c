import Membership
import Networking
import Primitives

/// Reports this node's `NodeProgress` to the voters. On a voter it also collects other nodes' reports, and it fetches a voter's
/// table on demand. Confined to the control loop.
final class ProgressDriver {
  private let loop: EventLoop
  private let local: NodeName
  private let send: (_ message: ProgressMessage, _ node: NodeName) -> Void

  /// The latest progress of each node, including this one.
  private(set) var table: [NodeName: NodeProgress] = [:]
  /// The voters that have this node's present progress.
  private var told: Set<NodeName> = []
  private var isReportDue: Bool = false
  private var isEntryDue: Bool = false
  private var nextNumber: UInt64 = 0
  private var questions: [UInt64: (voter: NodeName, answered: (Bool) -> Void)] = [:]

  init(loop: EventLoop, local: NodeName, send: @escaping (ProgressMessage, NodeName) -> Void) {
    self.loop = loop
    self.local = local
    self.send = send
  }

  /// Debounces the report, because changes come in bursts.
  func reportSoon(_ report: @escaping () -> Void) {
    guard !exchange(&isReportDue, with: true) else { return }
    loop.schedule(after: ClusterLimits.reportDelay) { [weak self] in
      self?.isReportDue = false
      report()
    }
  }

  /// Spreads the updates of the nodes' registry entries over time, because every node verifies every other node's entry.
  func updateEntryLater(liveMembers: Int, _ update: @escaping () -> Void) {
    guard !exchange(&isEntryDue, with: true) else { return }
    let spread: Duration = ClusterLimits.entrySpreadPerMember * liveMembers
    let delay = ClusterLimits.entryDelay + max(ClusterLimits.entryDelay, spread) * Double.random(in: 0...1)
    loop.schedule(after: delay) { [weak self] in
      self?.isEntryDue = false
      update()
    }
  }

  func advance(to progress: NodeProgress) {
    // Report every change: a registry entry republished after a reload has stale progress that would override the last report.
    if table.updateValue(progress, forKey: local) != progress { told = [] }
  }

  /// Sends this node's progress to those of the voters that do not have it yet.
  func tell(_ voters: [NodeName]) {
    told.formIntersection(voters)
    guard let own = table[local] else { return }
    for voter in voters where told.insert(voter).inserted { send(.report(own), voter) }
  }

  /// Schedules a new report after a reconnect, since the last may have been lost with the old connection or a voter restart.
  func linkUp(_ node: NodeName) { told.remove(node) }

  func forget(_ node: NodeName) { if node != local { table[node] = nil } }

  /// Requests a voter's progress table, and calls `answered` with whether it arrived in time.
  func fetch(from voter: NodeName, then answered: @escaping (Bool) -> Void) {
    nextNumber &+= 1
    let number: UInt64 = nextNumber
    questions[number] = (voter, answered)
    send(.ask(number: number), voter)
    loop.schedule(after: ClusterLimits.progressTimeout) { [weak self] in
      self?.questions.removeValue(forKey: number)?.answered(false)
    }
  }

  func receive(_ message: ProgressMessage, from node: NodeName) {
    switch message {
    case .report(let progress): if hasRoom(for: node) { table[node] = progress }
    case .ask(let number): send(.table(table, number: number), node)
    case .table(let votersTable, let number):
      guard let question = questions[number], question.voter == node else { return }
      questions[number] = nil
      for (name, progress) in votersTable where name != local && hasRoom(for: name) {
        if let present = table[name], Self.isEarlier(progress, than: present) { continue }
        table[name] = progress
      }
      question.answered(true)
    }
  }

  private func hasRoom(for node: NodeName) -> Bool { table[node] != nil || table.count < MembershipLimits.membersMax }

  private static func isEarlier(_ a: NodeProgress, than b: NodeProgress) -> Bool {
    (a.entryVersion, a.trustBundleVersion, a.revisionServed) < (b.entryVersion, b.trustBundleVersion, b.revisionServed)
  }
}
